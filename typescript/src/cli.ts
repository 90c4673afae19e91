#!/usr/bin/env node
// The command `holdfast`, which executes the program of this name that the package has for this platform.

import { spawn } from "node:child_process";
import { accessSync, constants } from "node:fs";
import { constants as system } from "node:os";
import { isatty } from "node:tty";
import { adviceToInstall, packagedPrograms } from "./host/find.ts";

const SIGNALS = ["SIGHUP", "SIGINT", "SIGQUIT", "SIGTERM", "SIGUSR1", "SIGUSR2"] as const;
/** A terminal sends these to the child as well, for which a second one would mean "stop at once". */
const KEYS: readonly string[] = ["SIGINT", "SIGQUIT"];

const program = findProgram();
const args = process.argv.slice(2);
// The program replaces this process, so that even SIGKILL reaches it. Deno cannot do that.
if ("execve" in process && typeof process.execve === "function")
  process.execve(program, [program, ...args], process.env);
else executeAsChild();

function findProgram(): string {
  const path = packagedPrograms()?.server ?? fail(`this package has no programs; ${adviceToInstall()}`);
  try {
    accessSync(path, constants.X_OK);
  } catch (error) {
    fail(`${path} cannot be started (${(error as NodeJS.ErrnoException).code}); install the package again`);
  }
  return path;
}

function executeAsChild(): void {
  const isInTerminal = [0, 1, 2].some(isatty);
  for (const name of SIGNALS) {
    process.on(name, () => {
      if (!(isInTerminal && KEYS.includes(name))) child.kill(name);
    });
  }
  const child = spawn(program, args, { stdio: "inherit" });
  child.on("error", (error: NodeJS.ErrnoException) => fail(`${program} cannot be started (${error.code})`));
  child.on("exit", (code, signal) => {
    // The code is for a signal that Node ignores, such as SIGPIPE.
    process.exitCode = signal ? 128 + system.signals[signal] : (code ?? 1);
    if (signal) process.removeAllListeners(signal).kill(process.pid, signal);
  });
}

function fail(message: string): never {
  console.error(`holdfast: ${message}`);
  process.exit(1);
}
