import { writeTables } from './library-cases.ts';
import { SenderSite } from './sender-site.ts';

export async function startLibrarySite(settings: NodeJS.ProcessEnv): Promise<SenderSite> {
  const site = await SenderSite.create(settings);
  writeTables(site);
  site.write('tables/0/tables/killed.json', { sender: { format: 'json' } });
  await site.start('ingest', 'relay');
  return site;
}
