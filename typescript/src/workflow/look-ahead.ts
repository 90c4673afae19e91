// `LookAhead`: plays further turns of a replay with the events that the host has guessed, and later verifies.

import type * as wire from "../host/wire.ts";
import type { WorkflowFunction } from "./function.ts";

export class LookAhead {
  /** Whether the present turn has an event that may be wrong. */
  isGuessing = false;
  readonly #owner: WorkflowFunction;
  /** The operations that were requested in the replay, by their names in the journal and in their order. */
  readonly #operations = new Map<string, number[]>();

  constructor(owner: WorkflowFunction) {
    this.#owner = owner;
  }

  /** Notes an operation that the function has just requested. */
  note(op: number, action: wire.Action): void {
    if (this.#owner.recorded <= 0) {
      if (this.#operations.size > 0) this.#operations.clear();
      return;
    }
    const name = nameInJournal(action);
    if (!this.#operations.get(name)?.push(op)) this.#operations.set(name, [op]);
  }

  /** Plays the guesses of a turn that has ended with these actions, for as long as they fit. */
  play(
    { ahead = [], now_ms }: wire.HostCallTurn,
    actions: wire.Request[],
    onEnd: (played: wire.GuessedTurn[]) => void,
  ): void {
    const owner = this.#owner;
    const guesses = ahead.values();
    const played: wire.GuessedTurn[] = [];
    const playNext = (last: wire.Request[]) => {
      const { recorded } = owner;
      const next = owner.isOver || recorded <= 0 || last.some(hasEventOfHost) ? undefined : this.#findNext(guesses);
      this.isGuessing = next !== undefined;
      if (!next) return onEnd(played);
      owner.turn({ event: { ended: next }, now_ms, recorded }, (actions) => {
        played.push({ id: next.id, op: next.op, recorded, actions });
        playNext(actions);
      });
    };
    playNext(actions);
  }

  /** Skips the operations that were withdrawn, and stops at one that was not requested yet. */
  #findNext(guesses: Iterator<wire.Guess, undefined>): (wire.Guess & { op: number }) | undefined {
    for (let guess = guesses.next().value; guess; guess = guesses.next().value) {
      const op = this.#operations.get(guess.name)?.[guess.occurrence];
      if (op === undefined) break;
      if (this.#owner.open.has(op)) return { ...guess, op };
    }
    return undefined;
  }
}

/** The host follows these actions with events that the journal does not have. */
function hasEventOfHost(action: wire.Request): boolean {
  return "mark" in action.do || "undo_to" in action.do;
}

function nameInJournal(action: wire.Action): string {
  const { step, map, wait, child, request, send } = action;
  if (request || send) return `request.${(request ?? send)?.name}`;
  if (child) return `child.${child.workflow}`;
  return step?.name ?? map?.name ?? wait?.signal ?? `cx.${"sleep_until" in action ? "sleep" : Object.keys(action)[0]}`;
}
