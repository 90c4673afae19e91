// `TroubleNotice`: what a workflow learns about a run that is in trouble.

import type { StoredAttributes } from "./client/results/values.ts";
import { acceptingAll, type Schema } from "./values/schema.ts";

/**
 * Says that a run has failed, has timed out, or was paused or quarantined by the system.
 *
 * The workflow that the cluster setting `trouble.workflow` names gets a list of notices, all about the same workflow.
 * Give it the schema {@link troubleNotices}. The fields keep the names that they have in the JSON of that input.
 */
export interface TroubleNotice {
  /** The ID of the run. */
  run_id: string;
  /** It starts at 1, and grows with each restart. */
  generation: number;
  /** The name of its workflow. */
  workflow: string;
  /** The version of its workflow. */
  version: number;
  /** The status that the run got. It may have continued since. */
  status: "failed" | "timed_out" | "paused" | "quarantined";
  /** When the run got this status, in milliseconds since 1970. */
  at_unix_ms: number;
  /** The step or undo that is the cause, if there is one. */
  step: string | null;
  /** The code of the error with which the run has failed. */
  code: string | null;
  /** The first 300 bytes of the cause. It ends before the first quotation mark, after which it may quote a payload. */
  message: string;
  /** The attributes of the run. */
  attributes: StoredAttributes;
}

/**
 * The schema of a list of {@link TroubleNotice}. It checks nothing, because the cluster writes the list.
 *
 * It reads an attribute beyond 2^53 as a `bigint`. Without a schema, one such attribute makes the whole list unreadable.
 *
 * @example
 * ```ts
 * const page = step<string>("page");
 * const report = workflow("report-trouble", { input: troubleNotices }, async (cx, notices) => {
 *   await cx.step(page, `${notices.length} runs are in trouble`);
 * });
 * ```
 */
export const troubleNotices: Schema<TroubleNotice[]> = acceptingAll();

/** Says that a run has a new dead letter, or has dropped something. `step` is the name of the request, if one was refused. */
export interface LossNotice extends Omit<TroubleNotice, "status"> {
  /** Whether the request is kept. */
  status: "dead_letter" | "dropped";
}

/** Like {@link troubleNotices}, for a workflow that the cluster setting `trouble.losses` names. */
export const troubleAndLossNotices: Schema<(TroubleNotice | LossNotice)[]> = acceptingAll();
