// `Changes`: what can be done to one run and to a batch.

import type { Signal } from "../definitions/names.ts";
import type * as wire from "../host/wire.ts";
import type { OptionalIfVoid } from "../workflow/cx.ts";
import { only, reasonOf, signalFields } from "./options.ts";

/** Where a restart begins. By default it starts from the beginning, and repeats all effects without a key name. */
export interface RestartOptions {
  /** Restarts from the step with this name, and keeps the results before it. */
  step?: string | undefined;
  /**
   * Repeats only what has failed, and keeps the other results. A step that may have happened keeps its idempotency key if
   * it has the same input.
   */
  fromFailure?: boolean | undefined;
}

/**
 * Nodes demand a reason for what cannot be taken back.
 *
 * @internal
 */
export const NO_REASON = "a program has requested it";

/** What can be done to a {@link Run} and to a {@link Batch}. */
export abstract class Changes<Result> {
  readonly #change: (call: wire.RunCall) => Promise<Result>;

  /** @internal */
  constructor(change: (call: wire.RunCall) => Promise<Result>) {
    this.#change = change;
  }

  /**
   * Sends a signal. It is kept until the workflow waits for it.
   *
   * @param signal The signal, or its name.
   * @param value Its value.
   * @throws {BadValue} The value does not match its schema, or cannot be stored as JSON without a change.
   */
  async signal<T = unknown, Given = never>(
    signal: Signal<T, Given> | string,
    ...[value]: OptionalIfVoid<T | Given>
  ): Promise<Result> {
    return await this.#change({ signal: signalFields(signal, value) });
  }

  /**
   * Cancels the run. Its running steps are stopped, its undos run, and it ends as cancelled.
   *
   * @param reason The reason, which is stored with the run.
   */
  async cancel(reason = ""): Promise<Result> {
    return await this.#change({ cancel: { reason: reasonOf(reason) } });
  }

  /**
   * Pauses the run until `resume`. Steps that are running finish, and nothing new starts.
   *
   * @param reason The reason, which is stored with the run.
   */
  async pause(reason = ""): Promise<Result> {
    return await this.#change({ pause: { reason: reasonOf(reason) } });
  }

  /**
   * Resumes the run if it is paused or quarantined.
   *
   * @param reason The reason, which is stored with the run.
   */
  async resume(reason = ""): Promise<Result> {
    return await this.#change({ resume: { reason: reasonOf(reason) } });
  }

  /**
   * Begins the next attempts of failing steps now, instead of after their delays.
   *
   * @param step The name of a step, to retry only this one.
   */
  async retry(step?: string): Promise<Result> {
    return await this.#change({ retry: { step } });
  }

  /**
   * Restarts the run if it has ended. By default it starts from the beginning, and repeats all effects.
   *
   * Completed work that the restart drops happens again with new idempotency keys, unless it has a `keyName`.
   */
  async restart(options: RestartOptions = {}): Promise<Result> {
    return await this.#change({ restart: restartFields(options) });
  }

  /**
   * Deletes the run if it has ended, with its input, its output, its journal and its children.
   *
   * @param reason The reason, which is stored in the audit log.
   */
  async delete(reason = ""): Promise<Result> {
    return await this.#change({ delete: { reason: reasonOf(reason) || NO_REASON } });
  }
}

/** @internal */
export function restartFields(options: RestartOptions): wire.Restart {
  const { step, fromFailure = false } = only("a restart", options, "step", "fromFailure");
  if (step !== undefined && fromFailure) throw new TypeError("a restart takes either step or fromFailure");
  return { step, from_failure: fromFailure };
}
