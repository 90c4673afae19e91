// `Schedule`: the handle with which a client reads and changes one schedule.

import type { AnyWorkflow } from "../definitions/workflow.ts";
import { type Duration, epochMs, ms } from "../duration.ts";
import type * as wire from "../host/wire.ts";
import { encode } from "../values/index.ts";
import type { Connection } from "./connection.ts";
import { type RunSettings, reasonOf, runFields } from "./options.ts";
import { type BackfillPreview, readScheduleDescription, type ScheduleDescription } from "./results/resources.ts";
import type { Overlap } from "./results/values.ts";

/** The options of {@link Client.createSchedule}. It needs `cron` or `every`. */
export interface ScheduleOptions extends RunSettings {
  /** The times as a cron expression, such as `"0 9 * * MON"`. */
  cron?: string | undefined;
  /** The times as an interval. */
  every?: Duration | undefined;
  /** The first time of an interval: a `Date`, or a local time in `zone` such as `"2027-01-08T09:00:00"`. */
  starting?: Date | string | undefined;
  /** The time zone of `cron` or `starting`, such as `"Europe/Berlin"`. The default is UTC. */
  zone?: string | undefined;
  /** What happens to a time that comes while an earlier run is open. The default is `"skip"`. */
  overlap?: Overlap | undefined;
  /** How late a run may start, for example after an outage. The default is 10 minutes. */
  catchUp?: Duration | undefined;
  /** Each run starts up to this much later than its time. */
  jitter?: Duration | undefined;
  /** Whether `{{time}}`, `{{date}}` and `{{month}}` in the input are replaced by the time of each run. */
  inputIsTemplate?: boolean | undefined;
}

/** What {@link Schedule.update} changes. A setting that is left out stays, and one that is `null` gets its default. */
export type ScheduleChanges<In = unknown> = Pick<ScheduleOptions, "cron" | "every" | "inputIsTemplate"> & {
  [Name in Exclude<keyof ScheduleOptions, "cron" | "every" | "inputIsTemplate">]?: ScheduleOptions[Name] | null;
} & {
  /** The input of each run. */
  input?: In;
};

/** The names by which nodes know the settings that can be reset. */
const RESETTABLE = new Map([
  ["starting", "from"],
  ["zone", "zone"],
  ["overlap", "overlap"],
  ["catchUp", "catch_up"],
  ["jitter", "jitter"],
  ["timeout", "timeout"],
  ["attributes", "attributes"],
  ["serialKey", "serial_key"],
  ["priority", "priority"],
  ["tenant", "tenant"],
]);

/** One schedule, which {@link Client.createSchedule} or {@link Client.schedule} returns. */
export class Schedule<In = unknown> {
  /** The name of the schedule. */
  readonly name: string;
  readonly #connection: Connection;
  readonly #workflow: AnyWorkflow | undefined;
  readonly #request: string | undefined;

  /** @internal */
  constructor(connection: Connection, name: string, workflow: AnyWorkflow | undefined, request?: string) {
    this.name = name;
    this.#connection = connection;
    this.#workflow = workflow;
    this.#request = request;
  }

  /** Returns the settings of the schedule, its next times, and what has happened at its recent times. */
  async describe(): Promise<ScheduleDescription> {
    return readScheduleDescription(await this.#ask({ describe: {} }));
  }

  /**
   * Changes some settings and keeps the others, and returns the schedule afterwards.
   *
   * @example
   * ```ts
   * await new Client().schedule("daily").update({ cron: "0 10 * * *", jitter: null });
   * ```
   */
  async update(changes: ScheduleChanges<In>): Promise<ScheduleDescription> {
    const { input, ...others } = changes;
    if (input === undefined && others.inputIsTemplate !== undefined) {
      throw new TypeError("inputIsTemplate says how an input is read, so it needs the input as well");
    }
    const kept: Record<string, unknown> = {};
    const unset: string[] = [];
    for (const [name, value] of Object.entries(others)) {
      const field = RESETTABLE.get(name);
      const isEmpty = value === null || (name === "attributes" && value && Object.keys(value).length === 0);
      if (field && isEmpty) unset.push(field);
      else kept[name] = value;
    }
    const text = input === undefined ? undefined : scheduleInput(this.name, this.#workflow, input, kept);
    return readScheduleDescription(
      await this.#ask({ update: { settings: { ...scheduleFields(kept), input: text }, unset } }),
    );
  }

  /**
   * Starts no more runs until `resume`. Runs that are open continue.
   *
   * @param reason The reason, which is stored with the schedule.
   */
  async pause(reason = ""): Promise<void> {
    await this.#ask({ pause: { reason: reasonOf(reason) } });
  }

  /** Starts runs again, from the next time on. */
  async resume(): Promise<void> {
    await this.#ask({ resume: {} });
  }

  /** Starts a run now, and returns its ID. Each call starts one, even if the handle has an idempotency key. */
  async trigger(): Promise<string> {
    return await this.#ask({ trigger: {} });
  }

  /**
   * Starts the runs of past times, and returns their IDs. Runs that exist are not started again.
   *
   * A run may not exist yet when this returns. Unless `overlap` is `"allow"`, each waits for the end of the one before.
   *
   * @param start The first time.
   * @param end The last time.
   */
  async backfill(start: Date, end: Date): Promise<string[]> {
    return await this.#ask({ backfill: { from_ms: epochMs(start), to_ms: epochMs(end) } });
  }

  /**
   * Returns the runs of a backfill, and those of them that exist. It starts nothing.
   *
   * @param start The first time.
   * @param end The last time.
   */
  async previewBackfill(start: Date, end: Date): Promise<BackfillPreview> {
    return await this.#ask({ preview_backfill: { from_ms: epochMs(start), to_ms: epochMs(end) } });
  }

  /** Deletes the schedule. Its runs stay. */
  async delete(): Promise<void> {
    await this.#ask({ delete: {} });
  }

  #ask<T>(call: wire.ScheduleCall): Promise<T> {
    return this.#connection.ask({ schedule: { name: this.name, request: this.#request, call } });
  }
}

/** @internal */
export function scheduleFields(options: ScheduleOptions): wire.ScheduleSettings {
  const { cron, every, starting, zone, overlap, catchUp, jitter, inputIsTemplate, ...settings } = options;
  return {
    ...runFields("a schedule", settings),
    cron,
    every_ms: ms(every),
    starting: firstTime(starting),
    zone,
    overlap,
    catch_up_ms: ms(catchUp),
    jitter_ms: ms(jitter),
    input_is_template: inputIsTemplate,
  };
}

/** Nodes take only whole seconds. */
function firstTime(starting: Date | string | undefined): string | undefined {
  if (typeof starting !== "object" || starting === null) return starting;
  return new Date(epochMs(starting)).toISOString().replace(/\.\d+Z$/, "Z");
}

/** @internal */
export function scheduleInput(
  name: string,
  workflow: AnyWorkflow | undefined,
  input: unknown,
  { inputIsTemplate }: ScheduleOptions,
): string {
  // The placeholders of a template are strings where its runs have other types.
  return encode(`the input of schedule ${name}`, input, inputIsTemplate ? undefined : workflow?.input);
}
