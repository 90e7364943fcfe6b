import { isUrl } from './place.ts';

test('a path with a drive of Windows is a folder, and not a URL', () => {
  const places = ['C:/lake', 'C:\\lake', 'lake', 's3://bucket/lake', 'file:///C:/lake'];
  expect(places.filter(isUrl)).toEqual(['s3://bucket/lake', 'file:///C:/lake']);
});
