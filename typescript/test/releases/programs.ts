// Programs of the last release type-check and pass their tests with today's package, as npm installs it.
//
// Only `scripts/test/releases` runs this file, after `tests/released/stage` has put the programs into the folder STAGES.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, test } from "node:test";
import { Program } from "../support/program.ts";
import { assertKeepsTypes, listedBreaks } from "./released.ts";

const WITHIN_MS = 600_000;
const { STAGES = "", TODAYS_HOST } = process.env;
assert.ok(STAGES && TODAYS_HOST, "run scripts/test/releases");

/** Runs Node in a folder, and returns what it prints. */
function node(cwd: string, args: string[], variables: NodeJS.ProcessEnv = {}): Promise<string> {
  // With this variable, the tests of the release would report to the runner of this file.
  const env = { ...process.env, NODE_TEST_CONTEXT: undefined, ...variables };
  return new Promise((resolve, reject) => {
    execFile(process.execPath, args, { cwd, env, timeout: WITHIN_MS }, (error, stdout) => {
      if (error) reject(new Error(error.message + stdout));
      else resolve(stdout);
    });
  });
}

async function checkTypes(folder: string, project = "."): Promise<void> {
  await node(folder, ["node_modules/typescript/bin/tsc", "--project", project]);
}

async function runTests(folder: string, patterns: string[], variables?: NodeJS.ProcessEnv): Promise<void> {
  const skipped = listedBreaks("typescript test").map((name) => `--test-skip-pattern=^${RegExp.escape(name)}$`);
  // Node passes if a pattern matches no file.
  for (const pattern of patterns) {
    const printed = await node(folder, ["--test", "--test-reporter=tap", ...skipped, pattern], variables);
    assert.match(printed, /^# pass [1-9]/m);
  }
}

/** Removes the listed functions from a file whose functions are tests for the type checker. */
function removeListedChecks(file: string): void {
  let source = readFileSync(file, "utf8");
  for (const name of listedBreaks("typescript test")) {
    source = source.replace(new RegExp(`^export (async )?function ${RegExp.escape(name)}\\(.*?^}$`, "ms"), "");
  }
  writeFileSync(file, source);
}

describe("the last release", { concurrency: 3 }, () => {
  const stage = join(STAGES, "today/typescript");

  test("its examples and the code of its guides pass their tests", async () => {
    await runTests(stage, ["examples/*.test.ts", "examples/guides/*.test.ts"]);
  });

  test("its package passes its tests of the protocol with today's host", async () => {
    const files = ["test/operations.test.ts", "test/client.test.ts"];
    await runTests(join(STAGES, "own/typescript"), files, { HOLDFAST_HOST: TODAYS_HOST });
  });

  for (const project of ["agent", "mcp", "nextjs", "webhooks"]) {
    test(`its project ${project} type-checks and passes its tests`, async () => {
      await checkTypes(join(stage, "examples", project));
      await runTests(join(stage, "examples", project), ["*.test.ts"]);
    });
  }

  test("its examples type-check, and the type checker infers and refuses what it did", async () => {
    removeListedChecks(join(stage, "test/types.check.ts"));
    const compilerOptions = { noUnusedLocals: false }; // the imports of removed functions stay
    const include = ["examples/*.ts", "examples/guides", "test/types.check.ts"];
    writeFileSync(
      join(stage, "programs.json"),
      JSON.stringify({ extends: "./tsconfig.json", compilerOptions, include }),
    );
    await checkTypes(stage, "programs.json");
  });

  test("the installed package has all its names, options and types", () => {
    assertKeepsTypes(join(stage, "node_modules/holdfast/dist/types"));
  });

  test("its template type-checks, passes its tests, and runs on a folder", async (t) => {
    await checkTypes(stage, "template");
    await runTests(stage, ["template/*.test.ts"]);
    const program = new Program(t, join(stage, "template/main.ts"), { env: { HOLDFAST_FOLDER_IDLE: "5s" } });
    await program.printed(/^hello, world, a second later$/m);
    assert.equal(await program.stop(), 0);
  });
});
