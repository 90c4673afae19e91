// `Program`: runs a TypeScript file as a child process of a test.

import { type ChildProcessByStdio, spawn } from "node:child_process";
import { EventEmitter, once } from "node:events";
import type { Readable } from "node:stream";
import { fileURLToPath } from "node:url";

const WAIT_MS_MAX = 60_000;

export interface ProgramOptions {
  args?: string[];
  /** Variables in addition to those of the test. */
  env?: Record<string, string | undefined>;
  cwd?: string;
  /** Further flags for Node. */
  flags?: string[];
}

export class Program {
  readonly child: ChildProcessByStdio<null, Readable, Readable>;
  /** Gets the exit code, or the name of the signal that has ended the program. */
  readonly ended: Promise<number | string>;
  stdout = "";
  /** Standard output and standard error, in the order of their arrival. */
  output = "";
  readonly #changes = new EventEmitter();
  #hasEnded = false;

  /** Starts a program, which is killed at the end of the test. */
  constructor(test: { after(cleanUp: () => unknown): void }, file: string | URL, options: ProgramOptions = {}) {
    const { args = [], env, cwd, flags = [] } = options;
    const path = file instanceof URL ? fileURLToPath(file) : file;
    this.child = spawn(process.execPath, [...flags, path, ...args], {
      cwd,
      // With this variable, a program that uses node:test would report to the runner of this test.
      env: { ...process.env, NODE_TEST_CONTEXT: undefined, ...env },
      stdio: ["ignore", "pipe", "pipe"],
    });
    for (const stream of [this.child.stdout, this.child.stderr]) {
      stream.setEncoding("utf8").on("data", (part: string) => {
        if (stream === this.child.stdout) this.stdout += part;
        this.output += part;
        this.#changes.emit("change");
      });
    }
    this.ended = once(this.child, "close").then(([code, signal]) => {
      this.#hasEnded = true;
      this.#changes.emit("change");
      return code ?? signal;
    });
    test.after(() => this.stop("SIGKILL"));
  }

  get pid(): number {
    return this.child.pid as number;
  }

  /** Waits until the output matches. It throws if the program ends first. */
  async printed(pattern: RegExp): Promise<RegExpExecArray> {
    const signal = AbortSignal.timeout(WAIT_MS_MAX);
    for (;;) {
      const match = pattern.exec(this.output);
      if (match) return match;
      if (this.#hasEnded || signal.aborted) throw new Error(`the program has not printed ${pattern}:\n${this.output}`);
      await once(this.#changes, "change", { signal }).catch(() => {});
    }
  }

  /** Waits for the end, and returns the standard output. It throws unless the exit code is 0. */
  async succeeded(): Promise<string> {
    const end = await this.ended;
    if (end !== 0) throw new Error(`the program has ended with ${end}:\n${this.output}`);
    return this.stdout;
  }

  /** Sends a signal, and waits for the end. */
  stop(signal: NodeJS.Signals = "SIGTERM"): Promise<number | string> {
    this.child.kill(signal);
    return this.ended;
  }
}
