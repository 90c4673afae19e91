// The status of a run.

/**
 * The status of a run.
 *
 * - `scheduled`: It waits for its start time, or for an earlier run with its serial key.
 * - `ready`: It waits for a worker.
 * - `running`: A worker executes its function or one of its steps.
 * - `waiting`: It waits for a timer, a signal, a child run or the next attempt of a step.
 * - `paused`: It waits until a person resumes it.
 * - `quarantined`: Its code has a bug or does not fit its journal. It continues with corrected code.
 * - `undoing`: It undoes its steps before it ends.
 * - `completed`: It has ended with an output.
 * - `failed`: It has ended with a failure.
 * - `cancelled`: It was cancelled, and has undone its steps.
 * - `terminated`: It was ended at once, without its undos.
 * - `timed_out`: It has exceeded its timeout, and has undone its steps.
 */
export type Status =
  | "scheduled"
  | "ready"
  | "running"
  | "waiting"
  | "paused"
  | "quarantined"
  | "undoing"
  | "completed"
  | "failed"
  | "cancelled"
  | "terminated"
  | "timed_out";

const ENDS: readonly Status[] = ["completed", "failed", "cancelled", "terminated", "timed_out"];

/** Whether a run with this status is over. */
export function hasEnded(status: Status): boolean {
  return ENDS.includes(status);
}
