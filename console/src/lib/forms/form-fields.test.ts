import { expect, test } from 'vitest';
import { stringify } from '../format/json';
import { runFacts } from '../format/preview';
import { startHref, startValuesOf } from '../links/start-link';
import { attributeLines, attributesOf } from './attributes';
import { changedPaths } from './changes';
import { controlOf, Draft, fieldNames, fromText, type Schema, toText, withRequired } from './form-fields';

const TEXT: Schema = { type: ['string'] };
const NUMBER: Schema = { type: ['integer', 'null'] };
const PAYMENT: Schema = { type: ['string', 'object'], 'x-words': ['cash'], 'x-variants': ['card'] };
const LIST: Schema = { type: ['array'], items: TEXT };
const ORDER: Schema = {
  type: ['object', 'array'],
  required: ['tags', 'by'],
  properties: { by: TEXT, cents: NUMBER, tags: LIST, gifts: LIST },
  'x-aliases': ['who'],
};

test('each type has its control, and JSON is for the types of which too little is known', () => {
  const schemas: Schema[] = [TEXT, NUMBER, { type: ['boolean'] }, PAYMENT, LIST, ORDER];
  expect(schemas.map((schema) => controlOf(schema)).join()).toBe('text,number,boolean,enum,list,object');
  const unclear: Schema[] = [{}, { type: ['object'] }, { type: ['array'] }, { type: ['string', 'integer'] }];
  for (const schema of unclear) expect(controlOf(schema)).toBe('json');
});

test('a value that its control would change or hide is shown as JSON', () => {
  const cases: [Schema, string][] = [
    [TEXT, '"two\\nlines"'],
    [TEXT, '1001'],
    [NUMBER, '"7"'],
    [NUMBER, '007'],
    [PAYMENT, '"cheque"'],
    [PAYMENT, '{"card":1,"cash":null}'],
    [LIST, JSON.stringify(Array(1_001).fill('a'))],
    [ORDER, '[[],"ada"]'],
    [ORDER, '{"who":"ada"}'],
    [ORDER, '{"by":'],
  ];
  for (const [schema, text] of cases) expect(controlOf(schema, fromText(text)), text).toBe('json');
  expect(controlOf(PAYMENT, { card: 1 })).toBe('enum');
});

test('an object shows its required fields first, and also those that its type does not know', () => {
  expect(fieldNames(ORDER, { admin: true })).toEqual(['tags', 'by', 'cents', 'gifts', 'admin']);
});

test('a form adds the required lists, but never invents an answer', () => {
  expect(toText(withRequired(ORDER))).toBe('{"tags":[]}');
  expect(withRequired({ type: ['boolean'] })).toBeUndefined();
  expect(withRequired(NUMBER)).toBeNull();
});

test('a value passes through a form with all digits and all fields', () => {
  const text = '{"cents":9007199254740993,"rate":1.50,"by":"","__proto__":1,"constructor":2,"tags":["a"]}';
  expect(toText(withRequired(ORDER, fromText(text)))).toBe(text);
});

test('changes are named by their paths, and spaces and left-out fields are none', () => {
  const before = fromText('{"by":"ada","note":null,"rate":1.50,"map":{"a":1}}');
  const after = { by: 'bob', rate: fromText('1.5'), map: new Draft('{ "a": 1 }') };
  expect(changedPaths(before, after)).toEqual(['by', 'rate']);
});

test('the items after a removed or inserted one do not count as changed', () => {
  const paths = (after: string, before = 'abcdef') => changedPaths([...before], [...after], 'l').join();
  expect(paths('abcdef')).toBe('');
  expect(paths('bcdef')).toBe('l');
  expect(paths('abcde')).toBe('l');
  expect(paths('aXcdef')).toBe('l.1');
  expect(paths('aXbcdef')).toBe('l.1');
  expect(paths('bcdXfY')).toBe('l,l.3,l.5');
  expect(paths('aXaa', 'aaaa')).toBe('l.1');
  expect(paths('bacdef')).not.toBe('');
});

test('attributes keep their types and their texts when they are shown and read again', () => {
  const text =
    '{"a":"ada","b":"4711","c":9007199254740993,"d":true,"e":"x\\ny","f":"a=b","g":"\\"q\\"","h":" i"}';
  const lines = attributeLines(fromText(text) as Record<string, string>);
  expect(lines).toMatch(/^a=ada\nb="4711"\nc=9007199254740993\nd=true\n/);
  expect(stringify(attributesOf(lines))).toBe(text);
  expect(attributesOf('\n zip = 01067 \n')).toEqual({ zip: '01067' });
  for (const invalid of ['ada', 'customer=', '=ada', 'a=1\na=2'])
    expect(() => attributesOf(invalid)).toThrow();
});

test('a link has its values behind the #, whatever signs they contain', () => {
  const values = { workflow: 'a/b', input: '{"a":"1+1 & #2 = 100% ü"}', attributes: '' };
  const link = new URL(startHref(values), 'http://127.0.0.1');
  expect(link.pathname + link.search).toBe('/start');
  expect(startValuesOf(link.hash)).toEqual(values);
});

test('the facts about a run say nothing twice, and nothing of a hidden or encoded input', () => {
  const facts = (input: unknown) => runFacts({ attributes: { customer: 'ada' }, input }).join(';');
  expect(facts({ customer: 'ada', lines: [1, 2], note: null })).toBe('customer,ada;lines,2 items');
  expect(facts('order-1')).toBe('customer,ada;input,order-1');
  expect(facts({ $hidden: 'no payloads' })).toBe('customer,ada');
  expect(facts({ $base64: 'AP8=' })).toBe('customer,ada;input,encoded');
});
