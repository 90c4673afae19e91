// Undos and probes: steps that reverse or look for the effect of another step.

import { context } from "../context.ts";
import { warnOnce } from "../log.ts";
import { sourceLineOfCall } from "../source-lines.ts";
import { envelope } from "../values/schema.ts";
import { checkKind, checkName } from "./names.ts";
import type { Step, StepCode } from "./step.ts";

/** The second form is what compilers make of it for CommonJS. */
const CALLS_ONCE = /(?<!\.)\bonce\(|\.once\)\(/;

/** The input of an undo, which is a step that reverses the effect of another one. */
export interface Undo<In, Out = unknown> {
  /** The input of the step that is undone. */
  readonly input: In;
  /** Its output. It is `null` if the step has not completed, or if its output does not match its schema. */
  readonly output: Out | null;
  /** The idempotency key of that step. */
  readonly key: string;
}

/** The input of a probe, which is a step that looks for the effect of another step before that is repeated. */
export interface Probe<In> {
  /** The input of that step. */
  readonly input: In;
  /** Its idempotency key. */
  readonly key: string;
}

/** The answer of a probe, in the format that it has in every language. The constant {@link Found} creates one. */
export type Found<Out> = { readonly Done: Out } | "Absent" | "Unsure";

/** Creates the answer of a probe. */
export const Found = {
  /** The step has had its effect, with this output, and is not repeated. */
  done: <Out>(output: Out): Found<Out> => ({ Done: output }),
  /** The step has had no effect, and is repeated. */
  absent: "Absent",
  /** The run pauses until a person decides. */
  unsure: "Unsure",
} as const;

/**
 * Defines the undo of a step. It has the types and the schemas of that step. Pass it to {@link Cx.step} as `undo`.
 *
 * @param name The name in the journal.
 * @param undone The step whose effect it reverses.
 * @param code Gets an {@link Undo} and the {@link Attempt}.
 * @example
 * ```ts
 * const reserve = step("reserve", (seat: string) => `ticket for ${seat}`);
 * const release = undo("release", reserve, ({ input: seat }) => console.log(`${seat} is free again`));
 * ```
 */
export function undo<In, Out>(
  name: string,
  undone: Step<In, Out>,
  code: StepCode<Undo<In, Out>, unknown>,
): Step<Undo<In, Out>, void> {
  checkKind(undone, "step", "undo");
  checkCode("undo", code);
  return {
    kind: "step",
    name: checkName(name),
    async code(input, attempt) {
      await code(input, attempt);
      if (input?.output === null) warnOfSkippedOnce(code);
    },
    options: {},
    input: envelope({ input: undone.input, output: undone.output, key: undefined }, "output"),
    output: undefined,
    place: sourceLineOfCall(undo),
  };
}

/** Only `once` knows the database, in which a step without an output may have committed. */
function warnOfSkippedOnce(code: object): void {
  const attempt = context.attempts.getStore();
  if (!attempt || attempt.hasUsedOnce || !CALLS_ONCE.test(String(code))) return;
  warnOnce(
    `undo ${attempt.step} at ${attempt.definition.place} has got no output, and has returned without calling \`once\`; ` +
      "its step may have committed all the same, so read the output inside of `once`, which finds it in the row",
  );
}

/**
 * Defines the probe of a step. It has the types and the schemas of that step. Pass it to {@link Cx.step} as `reconcile`.
 *
 * @param name The name in the journal.
 * @param probed The step whose effect it looks for.
 * @param code Gets a {@link Probe} and the {@link Attempt}, and returns a {@link Found}.
 */
export function probe<In, Out>(
  name: string,
  probed: Step<In, Out>,
  code: StepCode<Probe<In>, Found<NoInfer<Out>>>,
): Step<Probe<In>, Found<Out>> {
  checkKind(probed, "step", "probe");
  checkCode("probe", code);
  return {
    kind: "step",
    name: checkName(name),
    code,
    options: {},
    input: envelope({ input: probed.input, key: undefined }),
    output: envelope({ Done: probed.output }),
    place: sourceLineOfCall(probe),
  };
}

function checkCode(caller: string, code: unknown): void {
  if (typeof code !== "function") throw new TypeError(`${caller} needs a name, a step and a function`);
}
