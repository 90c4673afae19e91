// The comparison of the types of the last release with today's.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { brokenFacts, interfaceOf } from "./interface.ts";

const FOLDER = join(import.meta.dirname, "../../../tests/released");
const linesOf = (file: string) => readFileSync(join(FOLDER, file), "utf8").trimEnd().split("\n");
const LAST_RELEASE = String(linesOf("list").at(-1)).replace(/ .*/, "");

/** The deliberate breaks of this kind since the last release. */
export function listedBreaks(kind: "typescript" | "typescript test"): string[] {
  const prefix = `${kind}: `;
  return linesOf("breaks.txt").flatMap((line) => (line.startsWith(prefix) ? line.slice(prefix.length) : []));
}

/** Fails unless the declarations in the folder `types` can stand in for those of the last release. */
export function assertKeepsTypes(types: string): void {
  const broken = brokenFactsOf(types);
  for (const fact of listedBreaks("typescript")) assert.ok(broken.delete(fact), `this is no break: ${fact}`);
  assert.deepEqual(broken, new Map());
}

function brokenFactsOf(types: string): Map<string, string> {
  const folder = mkdtempSync(join(tmpdir(), "holdfast-released-"));
  try {
    execFileSync("tar", ["-xzf", join(FOLDER, LAST_RELEASE, "interface/typescript.tar.gz"), "-C", folder]);
    const released = interfaceOf(folder);
    assert.ok(released.facts.some(({ text }) => text === "StepOptions.retry may be Retry"));
    return brokenFacts(released, interfaceOf(types));
  } finally {
    rmSync(folder, { recursive: true });
  }
}
