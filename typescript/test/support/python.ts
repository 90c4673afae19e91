// Runs a Python program as a child process of a test, with the package of this repository.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { fileURLToPath } from "node:url";
import type { Owner } from "./cluster.ts";

const PACKAGE = fileURLToPath(new URL("../../../python", import.meta.url));

/** Starts the program, and returns a function that stops it gracefully. It is killed at the end of the test. */
export function startPython(owner: Owner, file: URL, env: NodeJS.ProcessEnv): () => Promise<unknown> {
  const child = spawn("python3", [fileURLToPath(file)], {
    env: { ...process.env, PYTHONPATH: PACKAGE, ...env },
    stdio: ["ignore", "ignore", "inherit"],
  });
  const ended = once(child, "exit");
  const stop = (signal: NodeJS.Signals) => {
    child.kill(signal);
    return ended;
  };
  owner.after(() => stop("SIGKILL"));
  return () => stop("SIGTERM");
}
