// The releases that have a TypeScript package, and the comparison of their types with today's.

import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import { brokenFacts, factsOfPackage } from "./interface.ts";

const FOLDER = join(import.meta.dirname, "../../../released");
const linesOf = (bytes: Buffer) => bytes.toString().trimEnd().split("\n");

export const RELEASES = linesOf(readFileSync(join(FOLDER, "list")))
  .map((line) => line.replace(/ .*/, ""))
  .filter((release) => existsSync(join(FOLDER, release, "typescript")));
assert.ok(RELEASES.includes("0.3.0"));

/** Fails unless the declarations in the folder `types` have all that those of the release had. */
export function assertKeepsTypes(release: string, types: string): void {
  const released = new Set(linesOf(gunzipSync(readFileSync(join(FOLDER, release, "interface/typescript.txt.gz")))));
  assert.ok(released.has("StepOptions.retry may be Retry"));
  const corrected = join(FOLDER, release, "corrected.txt");
  if (existsSync(corrected)) for (const fact of linesOf(readFileSync(corrected))) released.delete(fact);
  assert.deepEqual(brokenFacts(released, factsOfPackage(types)), []);
}
