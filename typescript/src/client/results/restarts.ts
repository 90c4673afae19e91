// The preview of a restart as a client reads it.

import { type Leftover, readLeftovers } from "./leftovers.ts";
import { listOf, reader } from "./reader.ts";

/** Calls of one step or workflow that a restart repeats. */
export interface RepeatedEffect {
  /** The name of the step, or of the workflow of a child run. */
  name: string;
  /** What is known about their first effect. */
  state: "done" | "unclear" | "failed" | "undone";
  /** The number of the first call in the journal. */
  entry: number;
  /** The number of calls. */
  count: number;
  /** The ID of the first child run. It is `null` for steps. */
  childRun: string | null;
  /** For a map, the positions of up to ten items that have failed. */
  failedItems: number[];
}

/** What happens again if a run is restarted. {@link Run.previewRestart} returns it. */
export interface RestartPreview {
  /** The steps and child runs that are executed again. */
  repeated: RepeatedEffect[];
  /** Up to ten child runs that do not run again, because they were repaired, or are detached and still open. */
  keptChildRuns: string[];
  /** Up to ten child runs that cannot start again, because they are still open. */
  openChildRuns: string[];
  /**
   * Up to 20 operations that inherit from the earlier generation if they have the same input or key name. With another
   * input they get a new idempotency key, although the old effect may stand.
   */
  leftovers: Leftover[];
  /** Whether parts of the journal are deleted, so that other effects may happen again as well. */
  incomplete: boolean;
  /** The version of the workflow that the run had. */
  earlierVersion: number;
  /** The version that it gets. */
  version: number;
}

/** @internal */
export const readRestartPreview = reader<RestartPreview>({
  repeated: listOf(reader<RepeatedEffect>({})),
  leftovers: readLeftovers,
});
