import { expect, test } from 'vitest';
import type { Schedule } from '../../api/types';
import { parse, stringify } from '../format/json';
import { changesOf, creationOf, type Definition, definitionOf, newDefinition } from './schedule-form';

const DAILY = definitionOf({
  workflow: 'report',
  input: parse('{"limit": 12.50}'),
  input_is_template: false,
  cron: '0 9 * * *',
  zone: 'Europe/Berlin',
  every: null,
  from: null,
  overlap: 'skip',
  catch_up: '1h',
  jitter: '5m',
  timeout: '2h',
  priority: 5,
  tenant: 'acme',
  serial_key: 'reports',
  attributes: { team: '007', floor: 3 },
} as unknown as Schedule);

const sentFor = (changes: Partial<Definition>) =>
  JSON.parse(stringify(changesOf(DAILY, { ...DAILY, ...changes })));

test('an edit sends only what was changed', () => {
  expect(sentFor({})).toEqual({});
  expect(sentFor({ overlap: 'queue', workflow: ' report ' })).toEqual({ overlap: 'queue' });
});

test('a field that was emptied removes its value, or gets its default', () => {
  const emptied = { jitter: '', timeout: '', serialKey: '', priority: '', attributes: '', catchUp: '' };
  expect(sentFor({ tenant: ' ' })).toEqual({ tenant: null });
  expect(sentFor(emptied)).toEqual({
    jitter: null,
    timeout: null,
    serial_key: null,
    priority: 0,
    attributes: {},
    catch_up: '10m',
  });
});

test('an input that becomes a template is sent with all of its digits', () => {
  expect(stringify(changesOf(DAILY, { ...DAILY, isTemplate: true }))).toMatch(
    /12\.50.*"input_is_template":true/s,
  );
});

test('an interval has a time zone only if it has a first time', () => {
  expect(sentFor({ times: '15m' })).toEqual({ every: '15m', from: null });
  const from = '2027-01-08 09:00';
  expect(sentFor({ times: '14d', from })).toEqual({ every: '14d', from, zone: 'Europe/Berlin' });
  expect(sentFor({ times: '@daily', from })).toEqual({ cron: '@daily', zone: 'Europe/Berlin' });
});

test('a new schedule needs only a name, a workflow and times', () => {
  const request = creationOf('daily', { ...newDefinition('UTC'), workflow: 'report', times: '@daily' });
  expect(request).toMatchObject({
    name: 'daily',
    workflow: 'report',
    cron: '@daily',
    zone: 'UTC',
    input: null,
  });
});

test('a new schedule has no tenant if the field is blank', () => {
  expect(creationOf('daily', { ...DAILY, tenant: ' ' })).toHaveProperty('tenant', null);
  expect(creationOf('daily', DAILY)).toHaveProperty('tenant', 'acme');
});
