import { expect, test } from 'vitest';
import { describeKill, describeOrders } from './show';

test('a kill has only the figures that are known', () => {
  const unknown = { killed: 'n1', takeover: null, open: null, continued: 0 };
  expect(describeKill(unknown, 0)).toBe('no takeover yet');
  const kill = { ...unknown, takeover: { by: 'n2', seconds: 0.0912 }, open: 50 };
  expect(describeKill({ ...kill, continued: 50 }, 0)).toBe(
    'n2 took over in 0.09 s · 50 runs continued · 0 lost',
  );
  expect(describeKill({ ...kill, continued: 48 }, 2)).toContain('48 of 50 runs continued · 2 lost');
  expect(describeKill({ ...kill, open: 0 }, 0)).toBe('n2 took over in 0.09 s · no orders were open');
});

test('orders are said to be charged once only after an audit without problems', () => {
  const orders = { round: 1, started: 50, completed: 50, lost: 0, audit: null };
  expect(describeOrders(orders)).toBe('50 of 50 completed');
  expect(describeOrders({ ...orders, audit: [] })).toContain('one charge for each');
  const audit = ['express-7 was charged 2 times'];
  expect(describeOrders({ ...orders, audit })).toBe(`50 of 50 completed · ${audit[0]}`);
});
