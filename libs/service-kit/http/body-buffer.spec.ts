import { BodyBuffer } from './body-buffer.ts';

test.each([0, 100, Infinity])('chunks of any size are returned in order if %d bytes are expected', (expectedBytes) => {
  const chunks = [1, 0, 1, 3, 200, 1, 70_000, 2].map((size, index) => Buffer.alloc(size, index + 1));
  const body = new BodyBuffer(expectedBytes);
  for (const chunk of chunks) body.add(chunk);
  const bytes = body.take();
  body.add(Buffer.from('next'));
  expect(bytes.equals(Buffer.concat(chunks))).toBe(true);
  expect(body.take().toString()).toBe('next');
});

test.each([
  [100_000, 100_000],
  [Infinity, 131_072],
])('OPS-4: if %d bytes are expected, 100,000 single bytes take a buffer of %d', (expectedBytes, allocatedBytes) => {
  const body = new BodyBuffer(expectedBytes);
  const chunk = Buffer.from('x');
  for (let count = 0; count < 100_000; count++) body.add(chunk);
  expect(body.take().buffer.byteLength).toBe(allocatedBytes);
});
