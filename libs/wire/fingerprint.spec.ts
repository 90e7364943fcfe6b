import { fingerprintOf } from './fingerprint.ts';
import { readJson } from './json-read.ts';

const of = (text: string) => fingerprintOf(readJson(text));

test('ING-13: the fingerprint of a record stays what earlier builds have stored', () => {
  expect(of('{"b":"é","a":[1.50,null,true]}')).toBe(30212863332195872n);
});

test.each([
  ['{"a":1,"b":{"c":2,"d":3}}', '{ "b": {"d":3, "c":2}, "a": 1 }'],
  ['{"t":"é/"}', '{"t":"\\u00e9\\/"}'],
  ['[12.50,10.00,0.0]', '[12.5,10,0]'],
])('ING-13: %s is a repeat of %s', (one, other) => {
  expect(of(one)).toBe(of(other));
});

test('ING-13: records that differ in a value, a type or their structure have different fingerprints', () => {
  const values = ['1', '10', '"1"', '1.5e10', '1.5e1', '9007199254740992', '9007199254740993', 'null', '"null"', '""'];
  const shapes = ['[1,2]', '[2,1]', '[12]', '[[1],2]', '["a","b"]', '["ab"]', '{"a":"b"}', '{"ab":""}', '{}', '[]'];
  const all = [...values, ...shapes].map((value) => of(`{"v":${value}}`));
  expect(new Set(all).size).toBe(all.length);
});

test('ING-13: records whose members have exchanged or shifted their values have different fingerprints', () => {
  const all = Array.from({ length: 10_000 }, (_, n) => of(`{"a":${n % 100},"b":${Math.floor(n / 100)}}`));
  expect(new Set(all).size).toBe(all.length);
  expect(all.every((fingerprint) => fingerprint === BigInt.asUintN(56, fingerprint))).toBe(true);
});
