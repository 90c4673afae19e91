import { expect, test } from 'vitest';
import type { Schema } from '../forms/form-fields';
import { withResponder } from '../forms/responder';
import { JsonText, parse, stringify, typedJson } from './json';

const DECISION: Schema = {
  type: ['object', 'array'],
  required: ['approved', 'by'],
  properties: {
    approved: { type: ['boolean'] },
    by: { type: ['string'] },
    cents: { type: ['integer', 'null'] },
    items: { type: ['array'] },
  },
  'x-aliases': ['who'],
};

test('all numbers keep their digits when they are shown or copied', () => {
  const text =
    '{"a":117.63331139400017,"b":[1500000000000000000001,9007199254740993,4200.0,-0,1e400],"c":"9007199254740993"}';
  const value = parse(text) as { a: number; b: unknown[]; c: string };
  expect(stringify(value)).toBe(text);
  const digits = ['1500000000000000000001', '9007199254740993', '4200.0', '-0', '1e400'];
  expect(value.b.map(String)).toEqual(digits);
  expect([value.a, value.c]).toEqual([117.63331139400017, '9007199254740993']);
});

test('digits within strings are not numbers, whatever is escaped around them', () => {
  const text = '{"say \\"1.0\\"":"a \\\\","b":"\\\\\\" 2.0, 3.0"}';
  expect(parse(text)).toEqual(JSON.parse(text));
});

test('typed JSON is sent byte for byte, and invalid JSON is refused', () => {
  const text = '{"id": 9007199254740993,  "price": 1.50}';
  expect(stringify({ payload: typedJson(` ${text}\n`) })).toBe(`{"payload":${text}}`);
  for (const invalid of ['', ' ', '{id:1001}', '[1,2', '“1001”', '{"id":1001,}'])
    expect(() => typedJson(invalid), invalid).toThrow(SyntaxError);
});

test('a response names its author, and is otherwise unchanged', () => {
  const respond = (text: string, schema?: Schema) => withResponder(new JsonText(text), 'ada', schema).text;
  expect(respond('{"cents": 1.50}')).toBe('{"by":"ada","cents": 1.50}');
  expect(respond('{}')).toBe('{"by":"ada"}');
  for (const text of ['{"by": "sales desk"}', 'null', '[1]', '"yes"']) expect(respond(text)).toBe(text);
  expect(respond('{"who": "me"}', DECISION)).toBe('{"who": "me"}');
  expect(respond('{"size": 1}', { type: ['object'], properties: { size: {} } })).toBe('{"size": 1}');
});
