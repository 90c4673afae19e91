// `EntityRun`: the handle with which a client sends requests to an entity, and reads its state.

import type { AnyEntity } from "../definitions/entity.ts";
import { decodeState } from "../values/index.ts";
import type { Connection } from "./connection.ts";
import { ClientError } from "./errors.ts";
import { type EntityOptions, only, startFields } from "./options.ts";
import { Run } from "./run.ts";

/** The options of {@link Client.entity} for an {@link Entity}. They apply if a request begins it. */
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

  async #storedState(): Promise<string | null> {
    try {
      return (await this.#connection.ask<{ state: string | null }>({ run: { id: this.id, call: { state: {} } } }))
        .state;
    } catch (error) {
      if (error instanceof ClientError && error.kind === "not_found") return null;
      throw error;
    }
  }
}
