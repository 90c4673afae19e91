// `SharedCluster`: one test cluster for all tests of a file, in which each run has a workflow and a worker of its own.

import assert from "node:assert/strict";
import { after } from "node:test";
import { type Cx, Fail, type LogRecord, type Run, setLogger, step, workflow } from "holdfast";
import { type TestCluster, type TestWorkerOptions, testCluster } from "holdfast/testing";

export const echo = step("echo", (value: unknown) => value);

export const refuse = step("refuse", (code: string) => {
  throw new Fail(code, "as demanded");
});

type Code<Out> = (cx: Cx) => Promise<Out>;

export class SharedCluster {
  readonly holdfast: TestCluster;
  /** The lines of the log, which do not appear in the output of the tests. */
  readonly records: LogRecord[] = [];
  #runs = 0;

  static async start(): Promise<SharedCluster> {
    return new SharedCluster(await testCluster({ after }));
  }

  private constructor(holdfast: TestCluster) {
    this.holdfast = holdfast;
    setLogger((record) => this.records.push(record));
  }

  /** Starts a run of this function. Its worker has the steps `echo` and `refuse` as well. */
  async run<Out>(code: Code<Out>, options: TestWorkerOptions & { id?: string } = {}): Promise<Run<Out>> {
    this.#runs += 1;
    const name = `test-${this.#runs}`;
    const { id = name, workflows = [], steps = [], ...settings } = options;
    const definition = workflow<void, unknown>(name, code);
    await this.holdfast.serve({
      queue: name,
      workflows: [definition, ...Object.values(workflows)] as TestWorkerOptions["workflows"],
      steps: [echo, refuse, ...Object.values(steps)] as TestWorkerOptions["steps"],
      ...settings,
    });
    return (await this.holdfast.start(definition, id)) as Run<Out>;
  }

  async outputOf<Out>(code: Code<Out>, options?: TestWorkerOptions & { id?: string }): Promise<Out> {
    return await (await this.run(code, options)).result();
  }

  /** Returns why a run of this function is quarantined or paused. */
  async reasonOf(code: Code<unknown>, options?: TestWorkerOptions): Promise<string> {
    const run = await this.run(code, options);
    // A wait for the result notices only after a second that the run is held.
    await this.holdfast.advance();
    await assert.rejects(run.result(), { kind: "held" });
    const { sentence, evidence } = await run.explain();
    await run.terminate();
    return [sentence, ...evidence].join("\n");
  }
}

export async function warningsOf(run: Run): Promise<string> {
  return (await run.describe()).warnings.map(({ leftOut, reason }) => `${leftOut}: ${reason}`).join("\n");
}
