import { httpBlocks } from './http.ts';
import { listFields, type Schema, typeText } from './json-schema.ts';
import { type Blocks, wrap } from './markdown.ts';

const ref = (name: string) => ({ $ref: `#/components/${name}` });
const content = { 'application/json': { schema: ref('schemas/Note') } };
const components = {
  parameters: { id: { name: 'id', in: 'path', required: true, description: 'Its id.', schema: { type: 'string' } } },
  responses: { Denied: { description: 'No permission.' }, Gone: { description: 'Deleted.' } },
  schemas: { Note: { type: 'object', required: ['text'], properties: { text: { type: 'string' } } } },
};

function render(put: object): Blocks {
  const paths = { '/v1/notes/{id}': { parameters: [ref('parameters/id')], put: { summary: 'Saves it.', ...put } } };
  return httpBlocks({ path: 'docs/a.json', text: JSON.stringify({ paths, components }) });
}

test('a route has the parameters of its path and its own, its body, and every status', () => {
  const blocks = render({
    parameters: [{ name: 'wait', in: 'query', required: true, description: 'Seconds.', schema: { type: 'integer' } }],
    requestBody: { required: true, content },
    responses: {
      200: { description: 'Saved.', content, headers: { ETag: { description: 'The version.' } } },
      403: ref('responses/Denied'),
      410: ref('responses/Gone'),
      503: { description: 'Full.' },
    },
  });
  expect(blocks.routes?.split('\n').filter((line) => line !== '' && !line.includes('---'))).toEqual([
    '### `PUT /v1/notes/{id}`',
    'Saves it.',
    '| Parameter | In | Type | Meaning |',
    '| `id` | path | string | Its id. |',
    '| `wait` | query, required | integer | Seconds. |',
    'Body: [Note](#note).',
    '| Status | Body | Meaning |',
    '| 200 | [Note](#note) | Saved. Headers: `ETag`. |',
    '| 410 |  | Deleted. |',
    '| 503 |  | Full. |',
    '[Common errors](#common-errors): 403.',
  ]);
  expect(blocks.index).toContain('| [`PUT /v1/notes/{id}`](#put-v1notesid) | Saves it. |');
  expect(blocks.errors).toContain('| 403 |  | No permission. |');
  expect(blocks.headers).toContain('| `ETag` | The version. |');
  expect(blocks.types).toContain('| `text` | string | yes |  |');
});

test('a reference without a target is an error', () => {
  expect(() => render({ responses: { 404: ref('responses/None') } })).toThrow('a.json: #/components/responses/None');
});

test.each<[Schema, string]>([
  [{ type: 'integer', minimum: 0, maximum: 55, default: 0 }, 'integer (0 to 55, default `0`)'],
  [{ type: ['integer', 'null'], format: 'int64' }, 'int64 or null'],
  [{ type: ['integer', 'string'], format: 'int64' }, 'int64 or string'],
  [{ type: 'integer', format: 'int32' }, 'integer'],
  [{ oneOf: [{ type: 'integer', minimum: 1 }, { const: 'head' }] }, 'integer (from 1) or `head`'],
  [{ type: 'array', items: ref('schemas/Op'), maxItems: 49 }, 'array of [Op](#op) (length up to 49)'],
  [{ type: 'object', additionalProperties: {} }, 'map of any'],
])('the type %j reads as %s', (schema, text) => {
  expect(typeText(schema)).toBe(text);
});

test('fields inside arrays, maps and alternatives are listed by their paths', () => {
  const inner: Schema = { properties: { x: {} } };
  const properties = { a: { items: inner }, b: { additionalProperties: inner }, c: { oneOf: [{}, inner] } };
  expect(listFields({ properties }).map(({ path }) => path)).toEqual(['a', 'a[].x', 'b', 'b.*.x', 'c', 'c.x']);
});

test('a paragraph is wrapped between words, and not within a code span', () => {
  const long = 'x'.repeat(115);
  expect(wrap(`${long} \`a b\`. c`)).toBe(`${long}\n\`a b\`. c`);
});
