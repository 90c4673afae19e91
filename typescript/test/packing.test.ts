// What a new clone installs in order to pack the package.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { cpSync, existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";

const ROOT = new URL("../../", import.meta.url);

test("packing installs only a few packages, without a warning, and needs no others", (t) => {
  const clone = mkdtempSync(join(tmpdir(), "holdfast-packing-"));
  t.after(() => rmSync(clone, { recursive: true }));
  const filter = (path: string) => !/\/(node_modules|dist|examples)$/.test(path);
  for (const name of ["typescript", "scripts/tools", "LICENSE-APACHE", "LICENSE-MIT"])
    cpSync(new URL(name, ROOT), join(clone, name), { recursive: true, filter });
  const execute = (program: string, ...args: string[]) => {
    const { status, stderr } = spawnSync(program, args, { cwd: clone, encoding: "utf8" });
    assert.equal(status, 0, stderr);
    return stderr;
  };

  assert.doesNotMatch(execute("scripts/tools/node-modules", "typescript", "packing"), /warn/i);
  const installed = JSON.parse(readFileSync(join(clone, "typescript/node_modules/.package-lock.json"), "utf8"));
  assert.ok(Object.keys(installed.packages).length < 45, Object.keys(installed.packages).join());

  execute(process.execPath, "typescript/pack.js", "--out", "package", "--host", process.env.HOLDFAST_HOST as string);
  assert.ok(existsSync(join(clone, "package/dist/types/ai.d.ts")));
});
