const { appendFileSync } = require('node:fs');
const vm = require('node:vm');
const { TestEnvironment } = require('jest-environment-node');
const { shareCompiledModules } = require('./compile-once.cjs');
const { isolated } = require('./isolated.mjs');

// An editor starts Jest without the launcher. Child processes inherit the real variables, not a test file's copy.
const kept = isolated(process.env);
for (const name of Object.keys(process.env)) if (!(name in kept)) delete process.env[name];
Object.assign(process.env, kept);

/**
 * Jest's environment for Node, with an ordinary global object. Jest gives each file a global object behind a proxy, so
 * every use of `Object`, `Map` or `Buffer` leaves the compiled code, and tests that compute take several times as long.
 */
module.exports = class PlainGlobals extends TestEnvironment {
  #stopSharing;
  /** An error for each call of `until` in progress. A call ends when its error is removed. */
  #openWaits = new Set();

  constructor(config, context) {
    const { createContext } = vm;
    // Jest has no option for this.
    vm.createContext = () => createContext(vm.constants.DONT_CONTEXTIFY);
    try {
      super(config, context);
    } finally {
      vm.createContext = createContext;
    }
    this.global.openWaits = this.#openWaits;
    // Coverage counts by positions in the source as Jest has wrapped it.
    if (!config.globalConfig.collectCoverage) this.#stopSharing = shareCompiledModules();
  }

  handleTestEvent({ name, test, error }, state) {
    if (name.endsWith('_failure') && String(error?.message ?? error).startsWith('Exceeded timeout')) {
      (test?.errors ?? state.unhandledErrors).push(...this.#openWaits);
      // Some may belong to the tests that run beside a concurrent one.
      if (!test?.concurrent) this.#openWaits.clear();
    }
    // Jest cannot skip a test that has begun, and would count one that lacks its server as passed.
    if (name === 'test_start') this.global.skipReason = null;
    if (name === 'test_done' && this.global.skipReason && test.errors.length === 0) skip(test, this.global.skipReason);
    // A test that is declared as skipped has only its title as a reason.
    if (name === 'test_skip' && test.mode === 'skip') skip(test, test.name);
  }

  async teardown() {
    this.#openWaits.clear();
    this.#stopSharing?.();
    resetSqliteAddon();
    removeOutputListeners(this.global);
    await super.teardown();
  }
};

/** Jest's results have no place for the reason, so the launcher reads it from a file with one line for each test. */
function skip(test, reason) {
  test.status = 'skip';
  const file = process.env.SKIP_REASONS_FILE;
  if (file) appendFileSync(file, `${reason.split('\n')[0]}\n`);
}

/**
 * All files of a worker share stdout and stderr. A listener that one leaves there keeps its modules in memory, and the
 * eleventh makes Node print a warning into the output that some other test is checking.
 */
function removeOutputListeners(fileGlobal) {
  for (const stream of [process.stdout, process.stderr])
    for (const event of stream.eventNames())
      for (const listener of stream.listeners(event))
        if (listener instanceof fileGlobal.Function) stream.off(event, listener);
}

/**
 * A worker loads a native addon only once. That of SQLite would go on making rows and errors with the classes of the
 * first test file, and those are not strictly equal to the values of a later one.
 */
function resetSqliteAddon() {
  for (const [file, { exports }] of Object.entries(require.cache))
    if (file.endsWith('.node') && file.includes('better-sqlite3')) exports.isInitialized = false;
}
