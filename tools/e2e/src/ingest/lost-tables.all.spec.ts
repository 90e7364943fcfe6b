import { buildServices } from '../testing/service-process.ts';
import { loseTables, TITLE } from './lost-tables.ts';

beforeAll(buildServices);

test(`${TITLE}, on the embedded queue`, () => loseTables({}));
