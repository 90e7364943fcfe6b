import * as fc from 'fast-check';
import { findIn, memberField, parseField, readJson } from '@tidemark/wire';
import { rewrite } from './field.ts';

const found = (text: string, field: string) => findIn(readJson(text), parseField(field)!);

test('ING-9: a plain name is a member, a name with a slash in front a JSON pointer', () => {
  expect(parseField('event_id')).toEqual({ text: 'event_id', path: ['event_id'] });
  expect(parseField('a/b')?.path).toEqual(['a/b']);
  expect(parseField('/a~1b/~0c/')?.path).toEqual(['a/b', '~c', '']);
  expect(memberField('/a').path).toEqual(['/a']);
});

test.each(['', '/a~', '/a~2b', '\ud800'])('ING-9: %j is no field', (text) => {
  expect(parseField(text)).toBeNull();
});

test('ING-9: a field is found in objects and arrays', () => {
  const text = '{"a":{"b":[{"c":"x"}],"":"empty"},"__proto__":{"p":1}}';
  expect(found(text, '/a/b/0/c')).toEqual({ kind: 'value', value: 'x' });
  expect(found(text, '/a/')).toEqual({ kind: 'value', value: 'empty' });
  for (const absent of [
    'b',
    '/a/b/1/c',
    '/a/b/00/c',
    '/a/b/-/c',
    '/a/b/length',
    '/a/x/y',
    '/__proto__/q',
    'constructor',
  ])
    expect(found(text, absent)).toEqual({ kind: 'absent' });
});

test('ING-7: a member that is given twice is reported, wherever it is on the path', () => {
  expect(found('{"a":1,"a":1}', 'a')).toEqual({ kind: 'repeated' });
  expect(found('{"a":{"b":1,"b":2}}', '/a/b')).toEqual({ kind: 'repeated' });
  expect(found('{"a":{"b":1},"a":{"b":1}}', '/a/b')).toEqual({ kind: 'repeated' });
  expect(found('{"x":1,"x":2,"a":1}', 'a')).toMatchObject({ kind: 'value' });
});

const at = (text: string, value: string | number | boolean) => ({ field: parseField(text)!, value });

test('RLY-2: text that no rule changes stays as it was written, down to digits and blanks', () => {
  const text = '{ "big": 9007199254740993, "f": 1.0, "t" : "old" , "o":{"t":1e400,"z":-0} }';
  expect(rewrite(text, [at('t', 'new'), at('/o/t', 'x')], [])).toBe(
    '{ "big": 9007199254740993, "f": 1.0, "t" : "new" , "o":{"t":"x","z":-0} }',
  );
});

test.each([
  ['{}', '{"c":"x"}'],
  ['{ }', '{"c":"x"}'],
  ['{"a":"}"}', '{"a":"}","c":"x"}'],
  ['{"a":{} }', '{"a":{},"c":"x"}'],
])('a member is added at the end of %s', (text, wanted) => {
  expect(rewrite(text, [], [at('c', 'x')])).toBe(wanted);
});

test('added values and names are escaped', () => {
  const added = [{ field: memberField('/a"b'), value: '"\\\n' }, at('n', 1.5), at('b', true)];
  expect(rewrite('{}', [], added)).toBe('{"/a\\"b":"\\"\\\\\\n","n":1.5,"b":true}');
});

test('SEC-2: __proto__ can be added and changed', () => {
  expect(rewrite('{"a":1}', [], [at('__proto__', 'x')])).toBe('{"a":1,"__proto__":"x"}');
  expect(rewrite('{"__proto__":1}', [at('__proto__', 'x')], [])).toBe('{"__proto__":"x"}');
});

test('ING-9: an edited record is the record with the edit, and nothing else', async () => {
  await fc.assert(
    fc.property(
      fc.dictionary(fc.string(), fc.jsonValue(), { minKeys: 1 }),
      fc.string(),
      fc.nat(),
      (object, value, n) => {
        const names = Object.keys(object);
        const name = names[n % names.length]!;
        const edit = { field: memberField(name), value: value.toWellFormed() };
        const text = JSON.stringify(object, null, n % 3);
        const wanted = Object.fromEntries([...Object.entries(JSON.parse(text) as object), [name, edit.value]]);
        expect(JSON.parse(rewrite(text, [edit], []))).toEqual(wanted);
      },
    ),
  );
});
