import { expect, test } from 'vitest';
import { EventParser } from './event-parser';

test('an event is complete once its empty line has arrived', () => {
  const parser = new EventParser();
  expect(parser.receive('event: run.status\nid: 1-7\nda')).toEqual([]);
  expect(parser.receive('ta: {"run_id":"a: b"}\n')).toEqual([]);
  const event = { type: 'run.status', id: '1-7', data: '{"run_id":"a: b"}' };
  expect(parser.receive('\nevent: reset\n')).toEqual([event]);
  expect(parser.receive('data: {}\n\n')).toEqual([{ type: 'reset', id: '1-7', data: '{}' }]);
});

test('the lines of a text are joined, and comments are no events', () => {
  const parser = new EventParser();
  expect(parser.receive(':\n\n: still there\n\ndata:1\ndata: 2\n\n')).toEqual([
    { type: 'message', id: '', data: '1\n2' },
  ]);
});
