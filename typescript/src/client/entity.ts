// `EntityRun`: the handle with which a client sends requests to an entity, and reads its state.

import type { AnyEntity } from "../definitions/entity.ts";
import type * as wire from "../host/wire.ts";
import { idOf } from "../ids.ts";
import { decodeState } from "../values/index.ts";
import type { Connection } from "./connection.ts";
import { ClientError } from "./errors.ts";
import { type EntityOptions, only, startFields } from "./options.ts";
import { type DeadLetter, readDeadLetter } from "./results/resources.ts";
import { Run } from "./run.ts";

/** The options of {@link Client.entity} for an {@link Entity}. All but `traceparent` apply only if a request begins it. */
export type EntityRunOptions = Pick<EntityOptions, "attributes" | "priority" | "tenant" | "traceparent">;

/**
 * The entity with one ID, which {@link Client.entity} returns.
 *
 * `cancel` refuses the request in progress after its undos, and the entity goes on. After `terminate`, it keeps its state
 * and rejects requests until `restart`.
 */
export class EntityRun<State = unknown> extends Run {
  readonly #connection: Connection;
  readonly #entity: AnyEntity;

  /** @internal */
  constructor(connection: Connection, id: string, entity: AnyEntity, options: EntityRunOptions) {
    only("client.entity", options, "attributes", "priority", "tenant", "traceparent");
    super(connection, id, { start: startFields(entity, id, null, { ...options, ifEnded: "new_generation" }) });
    this.#connection = connection;
    this.#entity = entity;
  }

  /**
   * Returns the state after the last finished request, or the initial state if there is none. This needs no worker.
   *
   * @throws {BadValue} The stored state does not fit the definition, or a field may have been renamed: the
   * definition lacks a stored field, and has another one that is not stored.
   */
  async state(): Promise<State> {
    return decodeState(this.#entity, await this.#storedState(), "client") as State;
  }

  /** Lists the refused and undelivered requests that the entity keeps, in the order of their arrival. */
  async deadLetters(): Promise<DeadLetter[]> {
    return (await this.#ask<object[]>({ dead_letters: {} })).map(readDeadLetter);
  }

  /**
   * Queues the dead letters with these IDs again, behind all open requests. Returns how many were still dead letters.
   *
   * A retry inherits the `leftovers` of its letter. If it is refused too, the letter stays, with the new code.
   *
   * A client may have read its refusal, and repeated the request under another ID. Retry only one of those.
   *
   * @throws {ClientError} The entity does not know an ID, or was terminated.
   */
  async retryDeadLetters(...ids: (string | number | bigint)[]): Promise<number> {
    return await this.#ask({ retry_dead_letters: { ids: ids.map((id) => idOf("the ID of a request", id)) } });
  }

  /**
   * Makes the refusals of the dead letters with these IDs final. Returns how many were still dead letters.
   *
   * @throws {ClientError} The entity does not know an ID.
   */
  async discardDeadLetters(...ids: (string | number | bigint)[]): Promise<number> {
    return await this.#ask({ discard_dead_letters: { ids: ids.map((id) => idOf("the ID of a request", id)) } });
  }

  #ask<T>(call: wire.RunCall): Promise<T> {
    return this.#connection.ask({ run: { id: this.id, call } });
  }

  async #storedState(): Promise<string | null> {
    try {
      return (await this.#ask<wire.StoredState>({ state: { entity: this.#entity.name } })).state;
    } catch (error) {
      if (error instanceof ClientError && error.kind === "not_found") return null;
      throw error;
    }
  }
}
