// The adapters that a setting can select, and how the startup log line names them. The brokers and archives are listed
// in libs/service-kit/settings, because every service accepts their settings.
//
// To store               implement port.ts of   and list the adapter's name
// known ids              libs/dedupe            here
// the log                libs/op-store          here
// documents and totals   libs/views             here
// queues                 libs/broker            in libs/service-kit/settings/broker-settings.ts
// the archive            libs/archive           in libs/service-kit/settings/archive-settings.ts
//
// These steps add an adapter, with a store of ids in Redis as their example:
//
// 1. Create the folder `redis` in libs/dedupe, with the file names of the other adapters. Add it to `exports` in that
//    package's package.json. Code that adapters of several ports share, such as the connection, goes into a folder of
//    libs/driver.
// 2. Install the client library with an exact version, and give it a row with its reason in
//    docs/internals/dependencies.md. The linter restricts where a library may be imported, so allow it for your folder
//    in .oxlintrc.json.
// 3. Write a conformance.spec.ts that runs the port's cases (CONTRIBUTING.md#conformance-cases) on a real server, as
//    libs/dedupe/postgres/conformance.spec.ts does. Give each run its own key prefix or schema. The code that starts
//    servers for tests is in tools/services.
// 4. Add `redis` to the list of adapters below. Declare its settings beside that list, here in ./ingest.ts.
// 5. Add a `case` for it to the port's file in libs/stores, here dedupe.ts. Load the adapter with `await import(...)`,
//    so that other deployments do not load its library. Connect inside `reach`, as the other cases do, so that a
//    starting service waits for the server. `npx nx run-many -t typecheck` then names the other places that need the
//    new case.
// 6. Run `npm run docs`, and add the store to the Helm chart, whose network policy must let the services reach it.
// 7. Put the library into the other services' images too, because each image contains the `tidemark` command, which can
//    open any store. Only ingest opens the store of ids, so here add it to `runtimeOnly` in the package.json of
//    apps/relay and apps/fold-worker.
//
// Take the time from the clock that the adapter is given. The conformance cases move a manual clock, which the server
// does not see. So an adapter fails them if it relies only on the server's own expiry, such as a TTL in Redis. Store
// the time of expiry and compare it with that clock, and use the TTL only to free space.
import path from 'node:path';
import { postgresPlace } from '@tidemark/service-kit/settings';

export const OP_LOGS = ['sqlite', 'postgres', 'dynamodb'] as const;
export const VIEW_STORES = ['sqlite', 'postgres', 'dynamodb'] as const;
export const DEDUPE_STORES = ['embedded', 'postgres', 'dynamodb'] as const;
export const FEEDS = ['op-store', 'dynamodb-streams'] as const;

export type OpLogName = (typeof OP_LOGS)[number];
export type FeedName = (typeof FEEDS)[number];

/** The place of a store: an absolute path, a table, or a database without user, password and parameters. */
export function storePlace(
  store: (typeof OP_LOGS | typeof VIEW_STORES | typeof DEDUPE_STORES)[number],
  where: { readonly file: string; readonly url: string | undefined; readonly table: string },
): string {
  switch (store) {
    case 'embedded':
    case 'sqlite':
      return `${store} ${path.resolve(where.file)}`;
    case 'postgres':
      return postgresPlace(where.url);
    case 'dynamodb':
      return `dynamodb ${where.table}`;
  }
}
