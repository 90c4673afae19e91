// Recognizes files in which a bundler has joined the program with its libraries. A call from there may be a logger's.

import { readFileSync } from "node:fs";
import { warnOnce } from "../log.ts";
import { type Callee, pathOf, sourceLineOfCall } from "../source-lines.ts";
import type { WorkflowFunction } from "../workflow/function.ts";
import { unchecked } from "./state.ts";

const SOURCE_CHARACTERS_MAX = 100_000;
/** Bundlers name each module in a comment. */
const COMMENT_WITH_MODULE = /^\s*\/[/*].*node_modules\/\S+\.[cm]?js\b/;
/** An inline source map is a long line too, but it is a comment. */
const MINIFIED_LINE = /^(?!\/\/).{1000}/;

const known = new Map<string, boolean>();

/** If a file is taken for a bundle by mistake, its wrong calls get a warning instead of a refusal. */
export function isBundle(url: string): boolean {
  const answer = known.get(url) ?? looksBundled(read(url));
  known.set(url, answer);
  return answer;
}

function looksBundled(code: string): boolean {
  if (code.length > SOURCE_CHARACTERS_MAX) return true;
  return code.split("\n").some((line) => MINIFIED_LINE.test(line) || COMMENT_WITH_MODULE.test(line));
}

function read(url: string): string {
  try {
    return String(unchecked(() => readFileSync(pathOf(url))));
  } catch {
    // A loader may give its modules names that are no files.
    return "";
  }
}

/** Reports a call that would be refused if it surely came from the program. */
export function warnOfBundle(owner: WorkflowFunction, wrapper: Callee, what: string, advice: string): void {
  const finding = `workflow ${owner.start.workflow}: at ${sourceLineOfCall(wrapper)} it uses ${what}`;
  warnOnce(`${finding}; ${advice}, unless the call comes from a library in this bundle, such as a logger`);
}
