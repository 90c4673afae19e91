// Joins the options of a step's declaration with those of its code, and reports those that cannot apply.

import type { AnyStep } from "../definitions/step.ts";
import type * as wire from "../host/wire.ts";
import { warnOnce } from "../log.ts";
import { type StepOptions, stepFields, withDefaults } from "../options.ts";

type Name = keyof StepOptions;
type Registered = ReadonlyMap<string, AnyStep>;

const ROLES = { undo: "it is used as an undo", probe: "it is used as a probe" };
const ADVICE = "give the option to its declaration in the workflow's program";

/** Returns the defaults for a call: the options of the step, and those of the code that this worker has for its name. */
export function defaultsOf(step: AnyStep, registered: Registered): StepOptions {
  const code = codeOf(step, registered);
  if (code === step) return step.options;
  const declared = step.options;
  const added: Record<string, unknown> = {};
  for (const name of namesOf(code)) {
    if (name === "limit") {
      added.limit = [...new Set([declared.limit ?? [], code.options.limit ?? []].flat())];
    } else if (declared[name] !== undefined) {
      if (textOf(step, name) !== textOf(code, name)) warnOfOption(code, name, "its declaration has another value");
    } else if (name === "queue") {
      // Programs rely on this worker executing the step, and the other queue may have no worker.
      warnOfOption(code, name, `the caller chooses the queue; ${ADVICE}`);
    } else {
      added[name] = code.options[name];
    }
  }
  return withDefaults(declared, added);
}

/** An undo or a probe has no options of its own, and runs on the queue of the step that it belongs to. */
export function warnOfRole(step: AnyStep, registered: Registered, role: keyof typeof ROLES, queue?: string): void {
  for (const one of [step, codeOf(step, registered)]) {
    for (const name of namesOf(one)) {
      if (name !== "queue" || one.options.queue !== queue) warnOfOption(one, name, ROLES[role]);
    }
  }
}

/** A workflow on another worker may have called a step without knowing the options of its code. */
export function warnOfAttempt(step: AnyStep, { role, lacks }: wire.HostCallStep): void {
  if (!role && !lacks) return;
  for (const name of namesOf(step)) {
    if (role && name !== "queue") warnOfOption(step, name, ROLES[role]);
    else if (lacks?.includes(name === "atMostOnce" ? "at_most_once" : name)) {
      const risk = name === "atMostOnce" ? ", so a crash repeats the step" : "";
      warnOfOption(step, name, `it was called with the default${risk}; ${ADVICE}`);
    }
  }
}

/** One function may have several definitions with different options, and each of them stands for itself. */
function codeOf(step: AnyStep, registered: Registered): AnyStep {
  const found = registered.get(step.name);
  return found && found.code !== step.code ? found : step;
}

/** Returns the options that a step has set. */
function namesOf({ options }: AnyStep): Name[] {
  const isSet = (value: unknown) => (Array.isArray(value) ? value.length > 0 : value !== undefined && value !== false);
  return (Object.keys(options) as Name[]).filter((name) => isSet(options[name]));
}

/** Equal values, such as `"1s"` and 1000, have the same text. */
function textOf({ options }: AnyStep, name: Name): string {
  return JSON.stringify(stepFields({ [name]: options[name] }));
}

function warnOfOption(step: AnyStep, name: Name, why: string): void {
  warnOnce(`the option ${name} of step ${step.name} at ${step.place} has no effect, because ${why}`);
}
