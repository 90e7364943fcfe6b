import { TcpProxy } from '@tidemark/tools-services';
import { promote, standbyTests } from '@tidemark/tools-services/testing';
import type { PostgresConnection } from './connection.ts';
import { openPostgres } from './open.ts';

const standbyTest = standbyTests();

const READER = { caFileSetting: 'CA_FILE', needsUtf8: false, writes: false, publicFaults: [] };
const PORT = { text: `SELECT current_setting('port')`, values: [] };

standbyTest('OPS-10: no pool reads a read-only primary once one has found another writable', async (green, blue) => {
  const address = await TcpProxy.before(blue);
  const opened: PostgresConnection[] = [];
  const open = async (url: string) => {
    const connection = await openPostgres({ url, needsPrimary: () => true, warn() {} }, READER, async (one) => one);
    opened.push(connection);
    return connection;
  };
  try {
    await promote(green);
    const readOnly = `${address.url}?options=-c+default_transaction_read_only%3Don`;
    const [first, second] = [await open(readOnly), await open(readOnly)];
    const reads = [() => first.read(PORT), () => second.snapshot((run) => run(PORT))];
    await (await open(address.url)).read(PORT);
    for (const read of reads) expect(await read()).toEqual([[new URL(blue).port]]);

    address.redirect(green);
    await (await open(address.url)).write([PORT]);
    for (const read of reads) {
      await expect(read()).rejects.toMatchObject({ code: 'unavailable', message: expect.stringContaining('replaced') });
      expect(await read()).toEqual([[new URL(green).port]]);
    }
  } finally {
    await Promise.all(opened.map((connection) => connection.close()));
    address.close();
  }
});
