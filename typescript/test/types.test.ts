// Runs the type checker on types.check.ts, and compares its errors with those that the file expects.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

const PACKAGE = fileURLToPath(new URL("..", import.meta.url));
const EXPECTED = /@ts-expect-error "(.*)"$/;

test("tsc --strict refuses each wrong line with a readable message, and no other line", (t) => {
  const folder = mkdtempSync(join(tmpdir(), "holdfast-types-"));
  t.after(() => rmSync(folder, { recursive: true }));
  const source = readFileSync(join(PACKAGE, "test/types.check.ts"), "utf8");
  const compilerOptions = { paths: { holdfast: [join(PACKAGE, "src/index.ts")] } };
  const config = { extends: join(PACKAGE, "tsconfig.json"), compilerOptions, include: ["check.mts"] };
  writeFileSync(join(folder, "tsconfig.json"), JSON.stringify(config));
  writeFileSync(join(folder, "check.mts"), source.replaceAll("@ts-expect-error", "expected:"));
  symlinkSync(join(PACKAGE, "node_modules"), join(folder, "node_modules"));

  const tsc = join(PACKAGE, "node_modules/.bin/tsc");
  const { stdout, stderr } = spawnSync(tsc, ["--pretty", "false"], { cwd: folder, encoding: "utf8" });
  assert.equal(stderr, "");
  const errors = stdout.split(/^(?=\S)/m);
  const expected = source.split("\n").flatMap((line, index) => {
    const [, text] = EXPECTED.exec(line) ?? [];
    return text === undefined ? [] : { place: `check.mts(${index + 2},`, text };
  });
  assert.ok(expected.length > 30);
  const unexpected = errors.filter((error) => !expected.some(({ place }) => error.startsWith(place)));
  const missing = expected.filter(
    ({ place, text }) => !errors.some((one) => one.startsWith(place) && one.includes(text)),
  );
  assert.deepEqual({ unexpected, missing }, { unexpected: [], missing: [] }, stdout);
});
