import type { SettingFacts } from '@tidemark/service-kit/plain';
import type { SourceFile } from '../source.ts';
import { commandBlocks, type CommandHelp, COMMANDS_PAGE } from './commands.ts';
import { errorBlocks, ERRORS_PAGE, FAULT_SOURCE } from './errors.ts';
import { figureBlocks, FIGURES_SOURCE } from './figures.ts';
import { HTTP_PAGES, httpBlocks } from './http.ts';
import { withBlocks } from './markdown.ts';
import { metricBlocks, METRICS_PAGE } from './metrics.ts';
import { CHART_SETTINGS, chartSettings, settingBlocks, SETTINGS_PAGE } from './settings.ts';

/** What the apps say about themselves. tools/launcher/docs.mjs collects it, because no package may import an app. */
export interface Described {
  readonly settings: readonly SettingFacts[];
  readonly commands: readonly CommandHelp[];
}

/** The generated files of the repository, with the text that they should have. */
export function referenceFiles(files: readonly SourceFile[], { settings, commands }: Described): SourceFile[] {
  const file = (name: string): SourceFile => {
    const found = files.find(({ path }) => path === name);
    if (found === undefined) throw new Error(`${name} is missing`);
    return found;
  };
  return [
    withBlocks(file(SETTINGS_PAGE), settingBlocks(settings)),
    withBlocks(file(METRICS_PAGE), metricBlocks(files)),
    withBlocks(file(COMMANDS_PAGE), commandBlocks(commands)),
    withBlocks(file(ERRORS_PAGE), errorBlocks(file(FAULT_SOURCE))),
    ...HTTP_PAGES.map(({ page, source }) => withBlocks(file(page), httpBlocks(file(source)))),
    ...Object.entries(figureBlocks(file(FIGURES_SOURCE))).map(([page, blocks]) => withBlocks(file(page), blocks)),
    { path: CHART_SETTINGS, text: chartSettings(settings) },
  ];
}
