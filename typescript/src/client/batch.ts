// `Batch`: one change of many runs.

import type * as wire from "../host/wire.ts";
import { warnOnce } from "../log.ts";
import { Changes, type RestartOptions, restartFields } from "./changes.ts";
import type { Connection } from "./connection.ts";
import type { RunFilter } from "./options.ts";
import { type RestartPreview, readRestartPreview } from "./results/resources.ts";
import type { Waiting } from "./waiting.ts";

/** The ID of each selected run, with `null` if the run was changed, and otherwise the reason why it was not. */
export type BatchResult = Map<string, string | null>;

/** The name of a method that changes runs. */
export type ChangeName = "signal" | "cancel" | "pause" | "resume" | "retry" | "restart" | "delete";

const PREVIEW_FIELDS: wire.RunCall = {
  signal: { name: "preview", value: "null" },
  retry: {},
  restart: { from_failure: false },
};

/**
 * A variable that is not set must not let a batch change more runs unnoticed.
 *
 * @internal
 */
export function checkBatchFilter(filter: RunFilter, at: string): void {
  if (Object.prototype.toString.call(filter) !== "[object Object]") {
    throw new TypeError('a batch needs its filter as an object, such as { workflow: "purchase" }, or {} for all runs');
  }
  const filters = Object.entries(filter).filter(([name]) => name !== "limit");
  const empty = filters.filter(([name, value]) => isEmpty(name, value)).map(([name]) => name);
  if (empty.length === 0) return;
  const problem = `the filter ${empty.join(" and ")} of the batch at ${at} has no value that narrows it`;
  if (empty.length === filters.length)
    throw new TypeError(`${problem}, so it would select all runs; pass {} if you mean them`);
  warnOnce(`${problem}, so only the other filters select its runs`);
}

/** The host refuses empty strings and lists. */
function isEmpty(name: string, value: unknown): boolean {
  if (value === undefined || value === null || value === false) return true;
  return name === "attributes" && Object.keys(value).length === 0;
}

/** Many runs, which {@link Client.batch} selects. Each method applies to every selected run. */
export class Batch extends Changes<BatchResult> {
  readonly #ask: <T>(call: wire.RunCall, form?: { is_preview: true }) => Promise<T>;

  /** @internal */
  constructor(connection: Connection, fields: Pick<wire.ClientCallBatch, "id" | "filter">, waiting: Waiting) {
    super(async (call) => new Map(Object.entries(await this.#ask<Record<string, string | null>>(call))));
    this.#ask = (call, form) => connection.wait({ batch: { ...fields, call, ...form } }, waiting);
  }

  /**
   * Returns the IDs of the runs that a change would apply to, and changes nothing.
   *
   * @param change The name of the method that makes the change.
   */
  async preview(change: ChangeName): Promise<string[]> {
    return await this.#ask({ [change]: PREVIEW_FIELDS[change] ?? { reason: "" } }, { is_preview: true });
  }

  /** Returns for each run what `restart` would repeat, or why it cannot be restarted. It changes nothing. */
  async previewRestart(options: RestartOptions = {}): Promise<Map<string, RestartPreview | string>> {
    const previews = await this.#ask<Record<string, object | string>>({ preview_restart: restartFields(options) });
    const read = (preview: object | string) => (typeof preview === "string" ? preview : readRestartPreview(preview));
    return new Map(Object.entries(previews).map(([id, preview]) => [id, read(preview)]));
  }
}
