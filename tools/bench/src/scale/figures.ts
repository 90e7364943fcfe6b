import type { Server } from '@tidemark/tools-services';
import type { Rows } from '../measure/publish.ts';
import { figure, printMarkdown } from '../measure/report.ts';

/** What each part of the benchmark gets. */
export interface Run {
  readonly postgres: Server;
  readonly figures: Figures;
  readonly isQuick: boolean;
}

/** The counts and ratios of the summary. */
export class Figures {
  readonly values = new Map<string, number>();
  /** The tables of the manual, by their names. */
  readonly published: Record<string, { readonly rows: Rows }> = {};

  add(what: string, measured: number): void {
    if (!(measured > 0 && measured < Infinity)) throw new Error(`${what}: nothing was measured`);
    this.values.set(what, measured);
  }

  print(): void {
    const rows = [...this.values].map(([what, measured]) => [what, figure(measured)]);
    printMarkdown(['Count or ratio', 'Measured'], rows);
  }
}
