// If the reader of our output has closed it (| head), the work and the clean stop go on without output.
for (const stream of [process.stdout, process.stderr]) {
  stream.on('error', (error) => {
    if (error.code !== 'EPIPE') throw error;
  });
}

/** Output for people. */
export const say = (line) => process.stdout.write(`${line}\n`);
export const complain = (line) => process.stderr.write(`${line}\n`);

/** Such as `4.2 s` or `3 min 54 s`. */
export function duration(ms) {
  const seconds = Math.round(ms / 1000);
  return seconds < 60 ? `${(ms / 1000).toFixed(1)} s` : `${Math.floor(seconds / 60)} min ${seconds % 60} s`;
}

/** An error that is printed as one line, without a stack trace. */
export class Problem extends Error {}

/**
 * A bar that is redrawn in place on a terminal; otherwise one line for every tenth.
 * @param {string} label
 * @param {number} total
 */
export function progressBar(label, total) {
  const tty = process.stderr.isTTY === true;
  let shown = -1;
  const draw = (done, end) => {
    const share = total === 0 ? 1 : Math.min(1, done / total);
    const step = tty ? Math.round(share * 100) : Math.floor(share * 10);
    if (step === shown && !end) return;
    shown = step;
    const filled = Math.round(share * 30);
    const line = `${label} [${'#'.repeat(filled)}${'.'.repeat(30 - filled)}] ${done}/${total}`;
    process.stderr.write(tty ? `\r\x1b[K${line}${end ? '\n' : ''}` : `${line}\n`);
  };
  return {
    /** @param {number} done */
    at: (done) => draw(done, false),
    end: (done = total) => {
      if (tty || shown !== 10 || done !== total) draw(done, true);
    },
  };
}
