// Warns about workflow functions that read environment variables. It refuses nothing, because many never change.

import { warnOnce } from "../log.ts";
import { currentSourceLine } from "../source-lines.ts";
import { callerOf } from "./callers.ts";
import { type Check, checkedFunction } from "./state.ts";

/** Each look at the stack takes microseconds. */
const LOOKS_PER_TURN_MAX = 100;

export function checkEnvironment(): Check {
  let original: NodeJS.ProcessEnv | undefined;
  let watched: NodeJS.ProcessEnv | undefined;
  let looksLeft = 0;

  function get(variables: NodeJS.ProcessEnv, name: string | symbol): unknown {
    const owner = checkedFunction();
    // Libraries read their own settings from there.
    if (owner && looksLeft-- > 0 && callerOf(get) === "program") {
      warnOnce(
        `workflow ${owner.start.workflow}: at ${currentSourceLine(get)} it uses an environment variable; a replay on ` +
          "another worker may get another value, so read it in a step",
      );
    }
    return Reflect.get(variables, name);
  }

  return {
    enter(owner) {
      if (!owner.surroundings.findings || process.env === watched) return;
      looksLeft = LOOKS_PER_TURN_MAX;
      if (process.env !== original) {
        original = process.env;
        // Node refuses the way in which a proxy changes a property by default.
        watched = new Proxy(original, { get, set: (variables, name, value) => Reflect.set(variables, name, value) });
      }
      Reflect.set(process, "env", watched);
    },
    leave() {
      if (watched && process.env === watched) Reflect.set(process, "env", original);
    },
  };
}
