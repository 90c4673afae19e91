// The releases that have a TypeScript package, and the comparison of their types with today's.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { brokenFacts, interfaceOf } from "./interface.ts";

const FOLDER = join(import.meta.dirname, "../../../tests/released");
const linesOf = (bytes: Buffer) => bytes.toString().trimEnd().split("\n");

export const RELEASES = linesOf(readFileSync(join(FOLDER, "list")))
  .map((line) => line.replace(/ .*/, ""))
  .filter((release) => existsSync(join(FOLDER, release, "typescript")));
assert.ok(RELEASES.includes("0.3.0"));

/** The lines of `corrected.txt`, which most releases do not need. */
export function correctedIn(release: string): string[] {
  const file = join(FOLDER, release, "corrected.txt");
  return existsSync(file) ? linesOf(readFileSync(file)) : [];
}

/** Fails unless the declarations in the folder `types` can stand in for those of the release. */
export function assertKeepsTypes(release: string, types: string): void {
  const broken = brokenFactsOf(release, types);
  for (const fact of correctedIn(release)) broken.delete(fact);
  assert.deepEqual(broken, new Map());
}

function brokenFactsOf(release: string, types: string): Map<string, string> {
  const folder = mkdtempSync(join(tmpdir(), "holdfast-released-"));
  try {
    execFileSync("tar", ["-xzf", join(FOLDER, release, "interface/typescript.tar.gz"), "-C", folder]);
    const released = interfaceOf(folder);
    assert.ok(released.facts.some(({ text }) => text === "StepOptions.retry may be Retry"));
    return brokenFacts(released, interfaceOf(types));
  } finally {
    rmSync(folder, { recursive: true });
  }
}
