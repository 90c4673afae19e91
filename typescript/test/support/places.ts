// Checks the file and the line that a message names.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";

/** Asserts that a message matches, and that the `PLACE` in the pattern names a line which contains `code`. */
export function assertNames(message: string, pattern: string, code: string): void {
  const [, file, line] = new RegExp(pattern.replace("PLACE", "(/[^\\s:]+):(\\d+)")).exec(message) ?? [];
  assert.ok(file, `"${pattern}" is not in: ${message}`);
  const found = readFileSync(file, "utf8").split("\n")[Number(line) - 1];
  assert.ok(found?.includes(code), `${file}:${line} has "${found}" instead of "${code}"`);
}
