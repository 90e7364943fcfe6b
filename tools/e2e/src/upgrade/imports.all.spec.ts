import { LAST_RELEASE } from '@tidemark/tools-services';
import { testImportsOf } from './imports.ts';

jest.setTimeout(300_000);

describe(`release ${LAST_RELEASE}`, () => testImportsOf(LAST_RELEASE, 'texts.csv'));
