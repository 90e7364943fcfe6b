import { Logger } from '@nestjs/common';
import { pino } from 'pino';
import { NestLog } from './nest-log.ts';

const named = new Logger('Quotas');
const error = new Error('no quota');

function lineOf(write: () => void): unknown {
  const lines: unknown[] = [];
  const formatters = { level: (level: string) => ({ level }) };
  const options = { level: 'trace', base: null, timestamp: false, messageKey: 'message', formatters };
  Logger.overrideLogger(new NestLog(pino(options, { write: (line) => lines.push(JSON.parse(line)) })));
  write();
  expect(lines).toHaveLength(1);
  return lines[0];
}

test.each([
  ['verbose', 'trace'],
  ['debug', 'debug'],
  ['log', 'info'],
  ['warn', 'warn'],
  ['error', 'error'],
  ['fatal', 'fatal'],
] as const)('%s is written at the level %s, with the name of its logger', (method, level) => {
  expect(lineOf(() => named[method]('50 %s used'))).toEqual({ level, context: 'Quotas', message: '50 %s used' });
});

test('a stack is kept, whether or not the logger has a name', () => {
  const line = { level: 'error', message: 'failed', stack: error.stack };
  expect(lineOf(() => named.error('failed', error.stack))).toEqual({ ...line, context: 'Quotas' });
  expect(lineOf(() => new Logger().error('failed', error.stack))).toEqual(line);
});

test('an error keeps its stack, as the message or as an argument', () => {
  const err = { message: 'no quota', stack: error.stack };
  expect(lineOf(() => named.error(error))).toMatchObject({ message: 'Error: no quota', err });
  expect(lineOf(() => named.error('failed', error))).toMatchObject({ message: 'failed', err });
});

test("an object keeps its fields, and replaces none of the line's own", () => {
  const fields = { tenant: 'acme', level: 'gold' };
  const line = { level: 'warn', context: 'Quotas', details: [fields] };
  expect(lineOf(() => named.warn(fields))).toEqual({ ...line, message: '' });
  expect(lineOf(() => named.warn('nearly used up', fields))).toEqual({ ...line, message: 'nearly used up' });
});

test("the lines about Nest's start go to debug level, but not its errors", () => {
  const ofNest = new Logger('InstanceLoader');
  expect(lineOf(() => ofNest.log('AppModule dependencies initialized'))).toMatchObject({ level: 'debug' });
  expect(lineOf(() => ofNest.error('failed'))).toMatchObject({ level: 'error' });
});
