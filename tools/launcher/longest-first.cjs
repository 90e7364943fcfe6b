const Sequencer = require('@jest/test-sequencer').default;

// A long file holds one worker. Begun last, it would leave the others idle. A fresh clone has no times of earlier runs.
const LONGEST = [
  'tools/e2e/src/lifetime/',
  'tools/e2e/src/upgrade/',
  'tools/e2e/',
  'tools/sim/',
  'tools/chart/',
  'tools/tidy/',
  'conformance.spec.ts',
  'jetstream.spec.ts',
];

module.exports = class LongestFirst extends Sequencer {
  sort(tests) {
    const place = ({ path }) => {
      const at = LONGEST.findIndex((part) => path.includes(part));
      return at === -1 ? LONGEST.length : at;
    };
    return [...super.sort(tests)].sort((a, b) => place(a) - place(b));
  }
};
