import { availableParallelism, cpus, loadavg } from 'node:os';

/** Prints the medians in milliseconds, each with the share of the yardstick's speed that it reaches. */
export function printTable(title: string, medians: ReadonlyMap<string, number>, yardstick: string): void {
  const width = Math.max(...[...medians.keys()].map((name) => name.length));
  console.log(`\n${title}\n${'-'.repeat(title.length)}`);
  for (const [name, ms] of medians) {
    const share = (medians.get(yardstick) as number) / ms;
    console.log(`${name.padEnd(width)}  ${ms.toFixed(3).padStart(9)} ms  ${share.toFixed(2).padStart(5)} x`);
  }
}

/** The one line that a machine reads. It has `failures` only if there are any. A `ratio` of NaN is printed as null. */
export function printJson(
  name: string,
  medians: ReadonlyMap<string, number>,
  ratio: number,
  failures: readonly object[] = [],
): void {
  const round = (n: number) => Number(n.toPrecision(4));
  const rounded = Object.fromEntries([...medians].map(([key, ms]) => [key, round(ms)]));
  const machine = { cores: availableParallelism(), node: process.version };
  const failed = failures.length > 0 ? { failures } : {};
  console.log(`\n${JSON.stringify({ name, medians: rounded, ratio: round(ratio), ...machine, ...failed })}`);
}

/** A Markdown table with names in the first column and figures in the others. */
export function printMarkdown(head: readonly string[], rows: readonly (readonly string[])[]): void {
  const lines = [head, head.map((_, at) => (at === 0 ? '---' : '---:')), ...rows];
  console.log(`\n${lines.map((cells) => `| ${cells.join(' | ')} |`).join('\n')}`);
}

/** Three significant digits; empty for what was not measured. */
export function figure(n: number | undefined): string {
  return n === undefined || Number.isNaN(n) ? '' : n.toLocaleString('en', { maximumSignificantDigits: 3 });
}

export function describeMachine(): string {
  return `${availableParallelism()} cores (${cpus()[0]?.model}), Node ${process.versions.node}`;
}

/** Call it before the benchmark loads the machine itself. */
export function machineLine(): string {
  const machine = describeMachine();
  return `Measured on ${new Date().toISOString().slice(0, 10)} on ${machine}; load average at the start: ${loadavg()[0]}.`;
}
