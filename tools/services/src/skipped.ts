/** Prints why the running test cannot check anything here. Our Jest environment then counts it as skipped. */
export function skipped(title: string, reason: string): void {
  process.stderr.write(`SKIPPED ${title}: ${reason}\n`);
  Object.assign(globalThis, { isTestSkipped: true });
}
