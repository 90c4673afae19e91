// `crashEverywhere`, which plays a scenario once for each moment at which its worker can die.

import { AssertionError } from "node:assert";
import { isError, textOf } from "../source-lines.ts";
import { type TestCluster, type TestClusterOptions, testCluster } from "./cluster.ts";

type Scenario = (cluster: TestCluster) => PromiseLike<unknown>;

/**
 * Plays a scenario many times, each time in a new cluster, and kills the worker before or after a different commit.
 *
 * @param scenario Serves the code on the cluster that it gets, waits for the result of a run, and checks the effects.
 * @param options The options of each cluster.
 * @returns The number of moments at which a worker has died.
 * @throws {Error} The scenario has failed. The message names the moment, and `cause` has the error of the scenario.
 * @example
 * ```ts
 * import assert from "node:assert/strict";
 *
 * const charges = new Set<string>();
 * const charge = step("charge", (_cents: number, attempt) => void charges.add(attempt.idempotencyKey));
 * const buy = workflow("buy", async (cx) => await cx.step(charge, 500));
 *
 * await crashEverywhere(async (holdfast) => {
 *   charges.clear();
 *   await holdfast.serve({ workflows: [buy], steps: [charge] });
 *   const run = await holdfast.start(buy, "buy-1");
 *   await run.result();
 *   assert.equal(charges.size, 1);
 * });
 * ```
 */
export async function crashEverywhere(
  scenario: (cluster: TestCluster) => PromiseLike<unknown>,
  options: TestClusterOptions = {},
): Promise<number> {
  await inNewCluster(options, scenario);
  let moments = 0;
  for (const moment of ["before", "after"] as const) {
    let commit = 1;
    while (await inNewCluster(options, (cluster) => crashes(cluster, scenario, commit, moment))) commit += 1;
    moments += commit - 1;
  }
  if (moments > 0) return moments;
  const advice = "call serve in the scenario, and await the result of a run";
  throw new AssertionError({ message: `no worker has recorded anything; ${advice}` });
}

async function inNewCluster<T>(options: TestClusterOptions, use: (cluster: TestCluster) => PromiseLike<T>): Promise<T> {
  const cluster = await testCluster(options);
  try {
    return await use(cluster);
  } finally {
    await cluster.close();
  }
}

/** Plays the scenario once, and returns whether it has this many commits. */
async function crashes(
  cluster: TestCluster,
  scenario: Scenario,
  commit: number,
  moment: "before" | "after",
): Promise<boolean> {
  const crashedAt = () => cluster.control<string | null>({ crashed_at: {} });
  await cluster.control({ crash_at: { commit, moment } });
  try {
    await scenario(cluster);
  } catch (cause) {
    const content = await crashedAt();
    if (!content) throw cause;
    const message = isError(cause) ? cause.message : textOf(cause);
    throw new Error(`a worker was killed ${moment} commit ${commit} (${content}), and then: ${message}`, { cause });
  }
  return Boolean(await crashedAt());
}
