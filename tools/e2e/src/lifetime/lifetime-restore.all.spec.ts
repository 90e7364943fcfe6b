/** The drill on SQLite. The release check has the rest. */
import { buildServices } from '../testing/service-process.ts';
import { onSqlite } from '../testing/lifetime-drill.ts';
import { drill } from './restore-cases.ts';

const TEST_MS = 600_000;
beforeAll(buildServices, TEST_MS);

test(`${drill.title}: SQLite`, () => drill.run(onSqlite()), TEST_MS);
