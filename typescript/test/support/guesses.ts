// Changes the guesses with which the host lets a replay look ahead, and counts the frames of each function.

import assert from "node:assert/strict";
import type { TestCluster } from "holdfast/testing";
import type * as wire from "../../src/host/wire.ts";

type Change = (guesses: wire.Guess[]) => wire.Guess[];

export const CHANGES: Record<string, Change> = {
  unchanged: (guesses) => guesses,
  "wrong outcomes": (guesses) =>
    guesses.flatMap(({ name, occurrence }, position) => {
      const later = guesses[position + 1];
      return later ? [{ ...later, name, occurrence }] : [];
    }),
  none: () => [],
  // A guest stops at an operation that was not requested yet, so only neighbours change places.
  "wrong order": (guesses) => [...guesses.slice(0, 2).toReversed(), ...guesses.slice(2)],
};

/** One execution of a workflow function. */
export interface Watched {
  isCheck: boolean;
  frames: number;
  change?: Change | undefined;
}

/** The replays of this cluster get these changes in turn. The list gets each function that is started. */
export function changeGuesses({ pipe }: TestCluster, ...changes: string[]): Watched[] {
  const onTurn = pipe.handlers.turn;
  const functions = new Map<number, Watched>();
  const started: Watched[] = [];
  let replays = 0;
  pipe.handlers.turn = (turn, id) => {
    if (turn.event.start) {
      const watched = { isCheck: turn.event.start.is_check, frames: 0 };
      functions.set(turn.function, watched);
      started.push(watched);
    }
    const watched = functions.get(turn.function);
    assert.ok(watched && onTurn);
    watched.frames += 1;
    if (!turn.ahead) return onTurn(turn, id);
    watched.change ??= CHANGES[changes[replays++ % changes.length] ?? ""];
    assert.ok(watched.change, `the changes are ${Object.keys(CHANGES).join(", ")}`);
    onTurn({ ...turn, ahead: watched.change(turn.ahead) }, id);
  };
  return started;
}
