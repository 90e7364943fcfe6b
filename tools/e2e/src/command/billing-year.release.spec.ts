import { Deployment } from '../testing/deployment.ts';
import { root } from '../testing/root.ts';
import { buildServices } from '../testing/service-process.ts';
import { BillingYear } from './billing-year.ts';

beforeAll(() => buildServices(), 300_000);

test("INV-1: a year's invoices add up, with late events, refunds, voids, a new zone and a split", async () => {
  await using site = new Deployment(null, root);
  await new BillingYear(site, Number(process.env.TIDEMARK_SEED ?? 1)).run({ deletesOps: false });
}, 300_000);
