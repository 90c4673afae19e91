// Tests of the code of docs/operate/security.md. They need a real node, because a test cluster has no TLS and no codec.

import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import { Client, workflow } from "holdfast";
import { freePorts, TestNode, until } from "../../test/support/cluster.ts";
import { connectWithTls, encrypted } from "./security.ts";

const HOLDFAST = process.env.HOLDFAST_BIN ?? "holdfast";

test("only a client with certificates reaches a node that requires them", async (t) => {
  const folder = await mkdtemp(join(tmpdir(), "holdfast-test-"));
  const command = (line: string) => promisify(execFile)(HOLDFAST, line.split(" "), { cwd: folder });
  await command("cert ca");
  await command("cert issue 127.0.0.1 --client shop");
  const port = await freePorts();
  const api = `127.0.0.1:${port}`;
  const addresses = `--api ${api} --peer 127.0.0.1:${port + 1} --admin 127.0.0.1:${port + 2}`;
  const tls = ["tls.mode=require", "tls.clients=certificate", "tls.certificate=127.0.0.1.pem", "tls.ca=ca.pem"];
  const settings = [...tls, "disk.soft=0", "disk.hard=0"].map((setting) => `--set=${setting}`);
  const node = spawn(HOLDFAST, [...`serve --node-id 1 --data data ${addresses}`.split(" "), ...settings], {
    cwd: folder,
  });
  const ended = once(node, "close");
  t.after(async () => {
    node.kill("SIGKILL");
    await ended;
    await rm(folder, { recursive: true });
  });
  let log = "";
  node.stderr.on("data", (part) => {
    log += part;
  });
  await until(() => log.includes(api));
  await command(`cluster init --endpoints ${api} --ca ca.pem --certificate shop.pem`);

  assert.deepEqual(await connectWithTls(api, folder).runs(), []);
  await assert.rejects(new Client({ endpoints: api }).runs(), /accepts only encrypted connections/);
});

test("with the codec, the cluster stores no readable payload", async (t) => {
  const greet = workflow("greet", async (_cx, name: string) => `hello, ${name}`);
  const node = await TestNode.inFolder(t);
  const client = node.connect({ codec: encrypted("a".repeat(32)) });
  await node.serve({ workflows: [greet], client });
  await client.start(greet, "greet-1", "Ada Lovelace");
  assert.equal(await (await client.start(greet, "greet-1", "Ada Lovelace")).result(), "hello, Ada Lovelace");

  const exported = await node.command(["run", "export", "greet-1"]);
  assert.match(exported, /greet-1/);
  assert.doesNotMatch(exported, /Lovelace/);
  const stranger = node.connect({ codec: encrypted("b".repeat(32)) });
  await assert.rejects(stranger.run("greet-1").result(), /encoded by a codec/);
});
