// The cases that are repeated for each step of a cut, on Postgres. The gate runs them on SQLite.
import { forgetRaceCases, Rig, sqlLifetimeCases } from '@tidemark/lifetime/testing';
import { serverTests } from '@tidemark/tools-services/testing';
import { postgresPlace } from '../testing/lifetime-places.ts';

const postgresTest = serverTests('postgres');

for (const { title, run } of [...sqlLifetimeCases, ...forgetRaceCases].filter((lifetimeCase) =>
  lifetimeCase.title.includes('any step'),
))
  postgresTest(title, async ({ endpoint }) => run(await new Rig(await postgresPlace(endpoint)).open()), 180_000);
