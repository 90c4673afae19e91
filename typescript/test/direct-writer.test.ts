// How a worker writes to a host that is slow or frozen.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import type { Socket } from "node:net";
import { test } from "node:test";
import { DirectWriter } from "../src/host/direct-writer.ts";
import { until } from "./support/until.ts";

test("a frozen reader does not block the writer for good, and later gets all bytes in their order", async (t) => {
  const reader = spawn("cat");
  t.after(() => reader.kill("SIGKILL"));
  const received: Buffer[] = [];
  reader.stdout.on("data", (part) => received.push(part));
  const writer = new DirectWriter(reader.stdin as Socket);
  const parts = [randomBytes(10), randomBytes(2_000_000), randomBytes(10)];
  const all = Buffer.concat(parts);

  reader.kill("SIGSTOP");
  const haveLeft = parts.map((part) => writer.write(part));
  assert.deepEqual(haveLeft, [true, false, false]);
  reader.kill("SIGCONT");
  await until(() => Buffer.concat(received).length >= all.length);
  assert.ok(Buffer.concat(received).equals(all));

  reader.kill();
  await once(reader, "close");
  assert.doesNotThrow(() => writer.write(all));
});
