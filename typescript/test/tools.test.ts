// The package with the tools that load it in their own ways. scripts/try/projects tries more of them, from the tarball.

import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { test } from "node:test";
import { build } from "esbuild";
import * as imported from "holdfast";
import { testCluster } from "holdfast/testing";
import { Program } from "./support/program.ts";

const root = join(import.meta.dirname, "..");
const require = createRequire(import.meta.url);

for (const minify of [false, true]) {
  test(`a logger in a ${minify ? "minified " : ""}bundle writes in a workflow, and an awaited timer is found`, async (t) => {
    const folder = mkdtempSync(join(root, "test/tools/bundle-"));
    t.after(() => rmSync(folder, { recursive: true }));
    const outfile = join(folder, "dist/main.cjs");
    const entryPoints = [join(root, "test/tools/bundled.ts")];
    await build({ entryPoints, outfile, bundle: true, minify, platform: "node", external: ["holdfast"] });
    const program = new Program(t, outfile);
    const lines = await program.succeeded();
    assert.match(lines, /"in the workflow"/);
    assert.match(lines, /"logs: 42"/);
    assert.match(lines, /"waits: quarantined.*no operation of cx/);
    assert.match(program.output, /warn: .*workflow waits: at \S+ it uses a timer .* a library in this bundle/);
  });
}

test("in a program that tsx loads, a logger writes in a workflow, and a timer is found in its line", async (t) => {
  const flags = ["--import", import.meta.resolve("tsx")];
  const lines = await new Program(t, join(root, "test/tools/bundled.ts"), { flags }).succeeded();
  assert.match(lines, /"in the workflow"/);
  assert.match(lines, /"waits: quarantined.*bundled\.ts:16 it uses a timer/);
});

test("the test kit works in Jest, with several files in one process", async (t) => {
  // Jest transforms no installed package, but here the package is not in node_modules.
  const config = { roots: ["test/tools"], testRegex: "jest.cjs$", transform: {}, testTimeout: 60_000 };
  const args = ["--config", JSON.stringify(config), "--runInBand", "--no-watchman", "--colors=false"];
  const program = new Program(t, require.resolve("jest/bin/jest"), { args, cwd: root });
  await program.succeeded();
  assert.match(program.output, /6 passed, 6 total/);
  assert.doesNotMatch(program.output, /soft deleted/);
});

test("import and require load the same copy of the package", () => {
  assert.equal(require("holdfast").Client, imported.Client);
  assert.equal(require("holdfast/testing").testCluster, testCluster);
});

test("the copy in CommonJS shares its state and its errors with the ES module", async (t) => {
  const required: typeof imported = require("../dist/index.cjs");
  assert.deepEqual(Object.keys(required).sort(), Object.keys(imported));
  const decline = required.step("decline", () => {
    throw new required.Fail("DECLINED", required.currentAttempt()?.runId);
  });
  const order = required.workflow("order", (cx) =>
    cx.step(decline).catch((error) => [error instanceof required.StepFailed, error.message]),
  );
  const holdfast = await testCluster(t);
  await holdfast.serve({ workflows: [order], steps: [decline] });
  holdfast.redirect();
  const run = await new required.Client().start(order, "order-1");
  assert.deepEqual(await run.result(), [true, "decline: order-1"]);
});
