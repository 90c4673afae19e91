// What a client reads that is no resource of its own.

/** The attributes of a run or a schedule. A number that `number` cannot hold exactly is a `bigint`. */
export type StoredAttributes = Record<string, string | number | bigint | boolean>;

/** What a run is doing, or why it does not continue. {@link Run.explain} returns it. */
export interface Explanation {
  /** The explanation for people. */
  sentence: string;
  /** The facts from which the sentence follows. */
  evidence: string[];
}

/**
 * What happens to a time of a schedule that comes while an earlier run is open.
 *
 * - `skip` starts no run.
 * - `queue` starts the run after the earlier one.
 * - `allow` starts it at once.
 * - `cancel` cancels the earlier one first.
 */
export type Overlap = "skip" | "queue" | "allow" | "cancel";
