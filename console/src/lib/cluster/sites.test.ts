import { expect, test } from 'vitest';
import type { Node } from '../../api/types';
import { sitesOf } from './sites';

const nodeAt = (site?: string, changes: Partial<Node> = {}) =>
  ({ site, voter: true, reachable: true, ...changes }) as Node;
const afterLosses = (nodes: Node[]) => sitesOf(nodes).map((site) => site.afterLoss);
const FOUR = [nodeAt('a'), nodeAt('a'), nodeAt('b'), nodeAt('b')];

test('five voters in three sites can lose any site', () => {
  expect(afterLosses([...FOUR, nodeAt('c')])).toEqual(['goes on', 'goes on', 'goes on']);
});

test('neither a learner nor a node that is down replaces a lost site', () => {
  expect(afterLosses([...FOUR, nodeAt('c', { voter: false })])).toEqual(['stops', 'stops', 'goes on']);
  expect(afterLosses([...FOUR, nodeAt('c', { reachable: false })])).toEqual(['stops', 'stops', 'goes on']);
});

test('nodes that name no site may be in any', () => {
  expect(afterLosses([...FOUR, nodeAt()])).toEqual(['unknown', 'unknown']);
  expect(sitesOf([nodeAt()])).toEqual([]);
});
