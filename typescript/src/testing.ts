/**
 * Tests of workflows without a server: a cluster in memory, whose clock jumps whenever nothing else can continue.
 *
 * Workflows and steps run in the process of the test. It works with `node:test`, vitest and any other test runner.
 *
 * @module
 */

import { install } from "./guard/index.ts";

// Later, a test may have mocked functions of Node, and named imports would keep its mocks.
install();

export {
  type TestCluster,
  type TestClusterOptions,
  type TestContext,
  type TestWorkerOptions,
  testCluster,
} from "./testing/cluster.ts";
export { crashEverywhere } from "./testing/crashes.ts";
export { type ReplayOptions, replay } from "./testing/replay.ts";
