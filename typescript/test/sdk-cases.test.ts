// Checks the test cases in the folder `sdk-cases`, and that they write the same journals as in Rust.

import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { after, test } from "node:test";
import { type LogRecord, setLogger } from "holdfast";
import { testCluster } from "holdfast/testing";
import { type Case, Stage } from "./sdk-cases/stage.ts";
import { CHANGES, changeGuesses } from "./support/guesses.ts";

const FOLDER = new URL("../../tests/sdk-cases/", import.meta.url);
const SAME_AFTER_CRASHES = ["output", "fails", "details", "children", "executed", "replies"];

function filesIn(folder: URL, suffix: string): string[] {
  const names = readdirSync(folder).filter((name) => name.endsWith(suffix));
  return names.toSorted().map((name) => readFileSync(new URL(name, folder), "utf8"));
}

const cases = filesIn(FOLDER, ".json").flatMap((file) => Object.entries<Case>(JSON.parse(file)));
const journals = new Map(
  filesIn(new URL("journals/", FOLDER), ".txt")
    .flatMap((file) => file.trim().split("\n\n"))
    // JavaScript has only one kind of number, so it writes the factor 3.0 as 3.
    .map((journal) => journal.replaceAll(/("factor":\d+)\.0\b/g, "$1").split("\n"))
    .map(([title = "", ...lines]) => [title.slice("# ".length), lines.join("\n")]),
);

const records: LogRecord[] = [];
setLogger((record) => records.push(record));

// The test cases share a cluster, which saves a process and a thread for each.
const holdfast = await testCluster({ after });
// The replays take turns with right, wrong and no guesses. `GUESSES` chooses one of these changes for all.
changeGuesses(holdfast, ...(process.env.GUESSES ? [process.env.GUESSES] : Object.keys(CHANGES)));
const stage = await Stage.setUp(holdfast);

test("each journal has its test case", () => {
  assert.ok(cases.length > 100);
  assert.deepEqual([...journals.keys()].toSorted(), cases.map(([name]) => name).toSorted());
});

for (const [name, testCase] of cases) {
  test(name.replaceAll("_", " "), async () => {
    const observed: Record<string, unknown> = { ...(await stage.play(name, testCase)), log: logOf(name, testCase) };
    assert.deepEqual(pick(observed, Object.keys(testCase.expect)), testCase.expect);
    assert.equal(await journalOf(name), journals.get(name));
    if (!testCase.crash_everywhere) return;
    await forEachCrash(async (moment) => {
      const crashed = await stage.play(`${name}.${moment}`, testCase);
      assert.deepEqual(pick(crashed, SAME_AFTER_CRASHES), pick(observed, SAME_AFTER_CRASHES));
    });
  });
}

/** Does what `crashEverywhere` does, but without a new cluster for each of several hundred moments. */
async function forEachCrash(play: (moment: string) => Promise<void>): Promise<void> {
  for (const moment of ["before", "after"] as const) {
    for (let commit = 1; ; commit++) {
      await holdfast.advance();
      await holdfast.control({ crash_at: { commit, moment } });
      await play(`${moment}-${commit}`).catch((cause) => {
        throw new Error(`the worker was killed ${moment} commit ${commit}`, { cause });
      });
      if (await holdfast.control({ crashed_at: {} })) continue;
      assert.ok(commit > 1, "no worker was killed");
      break;
    }
  }
  // The last choice is still open, and would hit the next test case.
  await holdfast.control({ crash_at: { commit: 2 ** 31, moment: "before" } });
}

function pick(observed: Record<string, unknown>, names: string[]): Record<string, unknown> {
  return Object.fromEntries(names.map((name) => [name, observed[name]]));
}

async function journalOf(run: string): Promise<string> {
  return (await holdfast.journal(run))
    .trim()
    .replaceAll(`${run}@`, "")
    .replaceAll(/panicked: AssertionError: (.*?) \(\S+\.ts:\d+\)/g, "panicked: $1")
    .replaceAll(/[0-9a-f]{32}/g, "TOKEN");
}

function logOf(run: string, { kill_worker_after }: Case): string[] {
  return (
    records
      .filter((record) => record.run?.split("~")[0] === run)
      // Rust prints a backtrace, and does not log it. A killed worker may or may not log that its attempt has stopped.
      .filter(({ fields, message }) => !fields.error && message !== "stopped")
      .map(({ step, item, attempt, message }) => [step, item, attempt, message].filter((part) => part !== undefined))
      .map((parts) => parts.join(" "))
      // The test outlives the worker that its cluster kills, so it still logs the outcome of the last attempt.
      .filter((line) => line !== `${kill_worker_after} 1 done`)
  );
}
