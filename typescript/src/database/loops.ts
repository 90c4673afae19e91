// Finds calls of `cx.run` whose rows differ in nothing but their position, which a restore can change.

import { warnOnce } from "../log.ts";
import { currentSourceLine } from "../source-lines.ts";
import type { RunningAttempt } from "../step/running-attempt.ts";

const CALLS_REMEMBERED_MAX = 1000;
/** Other keys end with the digest of a key name or a request. */
const KEY_BY_POSITION = /:u?\d+:\d+$/;

const firstKeys = new Map<string, string>();

export function warnOfLoop({ call }: RunningAttempt, digest: string): void {
  if (call.function === undefined || !KEY_BY_POSITION.test(call.key)) return;
  const name = JSON.stringify([call.run, call.name, digest]);
  const firstKey = firstKeys.get(name);
  if (firstKey === undefined) {
    if (firstKeys.size === CALLS_REMEMBERED_MAX) firstKeys.clear();
    firstKeys.set(name, call.key);
  } else if (firstKey !== call.key) {
    warnOnce(
      `cx.run("${call.name}") at ${currentSourceLine()} uses \`once\` several times in a run, and its calls differ only in ` +
        "their order; after a restore, one can take the row of another; " +
        "give it a keyName, such as the ID of what it writes",
    );
  }
}
