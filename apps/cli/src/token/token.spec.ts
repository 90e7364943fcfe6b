import { createHash } from 'node:crypto';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { readTokens } from '@tidemark/service-kit/tokens-file';
import { printedBy } from '../testing/printed.ts';
import { changeTokens } from './file.ts';
import { make } from './make.ts';

let folder: string;
let file: string;

beforeEach(() => {
  folder = fs.mkdtempSync(path.join(os.tmpdir(), 'tidemark-token-'));
  file = path.join(folder, 'tokens.json');
});
afterEach(() => {
  jest.restoreAllMocks();
  fs.rmSync(folder, { recursive: true });
});

const token = (line: string) => printedBy(['token', ...line.split(' '), '--file', file]);
const text = () => fs.readFileSync(file, 'utf8');
const names = () => readTokens(text()).entries.map(({ caller }) => caller.name);
const like = expect.stringMatching;

test('SEC-1: tokens are added, listed, and revoked by their id or all of a name', async () => {
  const first = await token('add --name app --streams a* --expires 2999-01-01');
  const [, secret = '', id] = /once: (tdm_\S+)\nadded to .* as (\w{12});/.exec(first.stdout) ?? [];
  expect(text()).not.toContain(secret);
  expect((await token('add --name app --tenants acme --actions write --roles shop')).stdout).toContain(`name: ${id}`);
  await token('add --name app --streams b');
  await token('add --name job --streams * --actions observe');
  expect((await token('list')).stdout.split('\n')).toEqual([
    like(/^NAME +ID +EXPIRES +PERMISSIONS$/),
    `app   ${id}  2999-01-01T00:00:00Z  read,write on streams a*`,
    like(/^app .* never +write on tenants acme; roles shop$/),
    like(/^app /),
    like(/^job .* observe on streams \*$/),
    '',
  ]);
  expect(JSON.parse((await token(`revoke ${id} --json`)).stdout)).toEqual({ revoked: [{ name: 'app', id }], file });
  expect(names()).toEqual(['app', 'app', 'job']);
  await token('revoke app');
  expect(JSON.parse((await token('list --json')).stdout)).toMatchObject({ name: 'job', id: like(/^\w{12}$/) });
});

test('--save writes the token to a new private file, and a failure leaves neither a file nor an entry', async () => {
  const saved = path.join(folder, 'app.token');
  const add = () => token(`add --name app --streams a --save ${saved}`);
  fs.writeFileSync(file, 'broken');
  expect(await add()).toMatchObject({ code: 1, stderr: like('was not changed') });
  expect(fs.existsSync(saved)).toBe(false);
  fs.rmSync(file);
  expect((await add()).stdout).not.toContain('tdm_');
  const secret = fs.readFileSync(saved, 'utf8');
  expect([secret, fs.statSync(saved).mode & 0o777]).toEqual([like(/^tdm_\S+\n$/), 0o600]);
  expect(text()).toContain(createHash('sha256').update(secret.trim()).digest('hex'));
  expect(await add()).toMatchObject({ code: 1, stderr: like('name a new file; no token was added') });
  expect([fs.readFileSync(saved, 'utf8'), names()]).toEqual([secret, ['app']]);
});

test('a change keeps the rules, every digit, the mode and a link, and a reader of the old file gets all of that', async () => {
  const { entry } = make({ name: 'old', actions: 'read', streams: 's', claims: '{"org":1}' });
  const rules = [{ grants: [{ actions: ['read'], streams: ['u-{sub}'] }] }];
  const before = JSON.stringify({ rules, tokens: [entry] }).replace('"org":1', '"org":9007199254740993');
  fs.writeFileSync(path.join(folder, 'real'), before);
  fs.chmodSync(path.join(folder, 'real'), 0o640);
  fs.symlinkSync('real', file);
  const reader = fs.openSync(file, 'r');
  await token('add --name new --streams s');
  expect(fs.readFileSync(reader, 'utf8')).toBe(before);
  fs.closeSync(reader);
  expect([names(), JSON.parse(text()).rules]).toEqual([['old', 'new'], rules]);
  expect(text()).toContain('"org": 9007199254740993');
  expect([fs.lstatSync(file).isSymbolicLink(), fs.statSync(file).mode & 0o777]).toEqual([true, 0o640]);
});

test.each([
  ['revoke nobody', '{"tokens":[]}', 5, /nothing was revoked/],
  ['revoke', '{"tokens":[]}', 2, /^give the name or id/],
  ['add --name n --streams s', '{"tokens":[{}]}', 1, /tokens\.json was not changed: tokens\[0\]\.name: /],
  ['add --name n --streams a*b', '{"tokens":[]}', 2, /^--streams: /],
  ['list', '{', 1, /tokens\.json: not valid JSON/],
])('token %s on %s is refused, and leaves the file', async (line, before, code, why) => {
  fs.writeFileSync(file, before);
  expect(await token(line)).toEqual({ code, stdout: '', stderr: like(why) });
  expect([text(), fs.readdirSync(folder)]).toEqual([before, ['tokens.json']]);
});

test('a missing file is not taken for an empty one', async () => {
  for (const line of ['list', 'revoke app']) expect(await token(line)).toMatchObject({ code: 5, stdout: '' });
  expect(fs.readdirSync(folder)).toEqual([]);
});

test('SEC-1: a change waits for another one, and does not bring back what that has revoked', async () => {
  await token('add --name stolen --streams s');
  fs.writeFileSync(`${file}.lock`, '{"tokens":[]}');
  const adding = changeTokens(file, (entries) => [...entries, make({ name: 'new', streams: 's' }).entry]);
  fs.renameSync(`${file}.lock`, file);
  await adding;
  expect(names()).toEqual(['new']);
});

test('a lock that stays is named, and no token is shown', async () => {
  fs.writeFileSync(`${file}.lock`, '');
  let nowMs = 0;
  jest.spyOn(performance, 'now').mockImplementation(() => (nowMs += 2000));
  const stderr = like(/was not changed: .* delete .*tokens\.json\.lock/);
  expect(await token('add --name n --streams s')).toEqual({ code: 1, stdout: '', stderr });
  expect(fs.readdirSync(folder)).toEqual(['tokens.json.lock']);
});

test.each([
  ['', /^permissions: read,write on streams s\n$/],
  [' --claims {"org":"a"}', /^warning: .* read by default.*--actions query\npermissions: read,write on streams s\n$/],
  [' --claims {"org":"a"} --json', /^warning: .* read by default.*\n$/],
  [' --claims {"org":"a"} --actions query,read', /^warning: .* read, which its claims do not limit/],
  [' --claims {"org":"a"} --actions query', /^permissions: query on streams s\n$/],
  [' --claims {"org":"a"} --actions read,write', /^permissions: read,write on streams s\n$/],
  [' --roles shop', /^warning: .* can push to the relay.*--actions insert\npermissions: read,write /],
  [' --actions insert,write', /^warning: .* can push to the relay/],
  [' --roles shop --actions insert', /^permissions: insert on /],
])('token add%s says what it granted, and warns only of what looks unintended', async (options, stderr) => {
  expect(await token(`add --name n --streams s${options}`)).toMatchObject({ code: 0, stderr: like(stderr) });
});

test('a token that is only printed gets the same warning', async () => {
  const { stderr } = await printedBy(['token', '--name', 'n', '--streams', 's', '--claims', '{"org":"a"}']);
  expect(stderr).toMatch(/^warning: .* read by default/);
});
