// What a client reads about schedules.

import type { Status } from "../status.ts";
import { date, listOf, reader } from "./reader.ts";
import type { StoredAttributes } from "./runs.ts";

/**
 * What happens to a time of a schedule that comes while an earlier run is open.
 *
 * - `skip` starts no run.
 * - `queue` starts the run after the earlier one.
 * - `allow` starts it at once.
 * - `cancel` cancels the earlier one first.
 */
export type Overlap = "skip" | "queue" | "allow" | "cancel";

/** What has happened at one time of a schedule. */
export interface PastTime {
  /** The time. */
  time: Date;
  /** The ID of the run that belongs to this time. */
  run: string;
  /** Whether the run was started, or why it was not. */
  outcome: "started" | "overlapped" | "missed" | "paused" | "refused";
  /** The last of the times that were missed together with this one. */
  lastMissed: Date | null;
  /** Whether the time was within `catchUp`, but a newer one has counted instead. */
  superseded: boolean;
}

/** The settings and the state of a schedule. Durations are strings such as `"30s"`. */
export interface ScheduleDescription {
  /** The name of the schedule. */
  name: string;
  /** The name of the workflow of its runs. */
  workflow: string;
  /** The input of the runs, as plain JSON. It is `null` in the list of {@link Client.schedules}. */
  input: unknown;
  /** Whether placeholders in the input are replaced by the time of each run. */
  inputIsTemplate: boolean;
  /** The times as a cron expression. */
  cron: string | null;
  /** The times as an interval. */
  every: string | null;
  /** The first time of an interval. */
  starting: string | null;
  /** The time zone of `cron` or `starting`. */
  zone: string | null;
  /** What happens to a time that comes while an earlier run is open. */
  overlap: Overlap;
  /** How late a run may start. */
  catchUp: string;
  /** Each run starts up to this much later than its time. */
  jitter: string | null;
  /** How long each run may take. */
  timeout: string | null;
  /** The attributes of each run. */
  attributes: StoredAttributes;
  /** The serial key of each run. */
  serialKey: string | null;
  /** The priority of each run. */
  priority: number;
  /** The tenant of each run. */
  tenant: string | null;
  /** When the schedule was created. */
  created: Date;
  /** Whether it is paused. */
  paused: boolean;
  /** Why it is paused. */
  pauseReason: string | null;
  /** The next ten times, or only the next one in a list. A paused schedule has none. */
  next: Date[];
  /** The last ten times, the newest first. */
  recent: PastTime[];
  /** The number of runs that have not started, because an earlier one is open. */
  waiting: number;
  /** The ID of the open run because of which the next one is overdue. */
  blockingRun: string | null;
  /** Since when a run should have started. */
  overdueSince: Date | null;
}

/** What {@link Schedule.backfill} would start. */
export interface BackfillPreview {
  /** The IDs of all runs, in the order of their times. */
  runs: string[];
  /** Those of the runs that exist already, and are not started again. */
  existing: { id: string; status: Status }[];
}

/** @internal */
export const readSchedule = reader<ScheduleDescription>(
  {
    created: date,
    next: listOf(date),
    recent: listOf(reader<PastTime>({ time: date, lastMissed: date })),
    overdueSince: date,
  },
  { from: "starting" },
);
