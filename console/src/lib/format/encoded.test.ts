import { expect, test } from 'vitest';
import { encodedPart, sizeOf } from './encoded';

test('only bytes of a codec are decoded, without the zero byte before them', () => {
  expect(encodedPart({ $base64: btoa('\0\xff\x01a') })).toBe(btoa('\xff\x01a'));
  for (const other of [{ $base64: btoa('\xff') }, { $base64: 'no base64!' }, { $base64: 7 }, 'a', null]) {
    expect(encodedPart(other)).toBeNull();
  }
});

test('the size of encoded bytes is known without decoding them', () => {
  expect(sizeOf({ $base64: btoa('abcd') })).toBe(4);
  expect(sizeOf({ a: 1 })).toBeNull();
});
