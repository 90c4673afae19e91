// Starts `holdfast dev` from the package that an example has installed.

import { randomInt } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { Program } from "./program.ts";

export { until } from "./until.ts";

export interface DevNode {
  /** The address of its API. */
  endpoint: string;
  /** The URL of its metrics. */
  metrics: string;
}

/** Starts a node that ends with the test. `example` is the folder that has `node_modules`. */
export async function startDevNode(test: TestContext, example: string): Promise<DevNode> {
  const data = mkdtempSync(join(tmpdir(), "holdfast-example-"));
  try {
    for (;;) {
      // It needs three ports in a row. These are below the range that Linux hands out to connections.
      const args = ["dev", "--data", data, "--port", String(randomInt(20_000, 30_000))];
      const node = new Program(test, join(example, "node_modules/.bin/holdfast"), { args });
      const [, metrics, endpoint] = await node.printed(/metrics +(\S+)\s+export HOLDFAST_ENDPOINTS=(\S+)\n|is in use/);
      if (metrics && endpoint) return { endpoint, metrics };
    }
  } finally {
    // Hooks run in their order, so this comes after the end of the node.
    test.after(() => rmSync(data, { recursive: true }));
  }
}
