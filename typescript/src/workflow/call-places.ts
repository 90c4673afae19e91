// `CallPlaces`: finds the lines of a function's calls of `cx`, where a message is likely to need them.
//
// A stack trace for each operation would slow workers down. So most runs name only the line of their workflow, and the
// lines are looked up in tests, in replays, in the first runs of a worker, and once something has gone wrong.
//
// Invariant: a function never reads such a place, because it may get another one in a replay.

import { context } from "../context.ts";
import { type Callee, placeOfCall } from "../places.ts";
import type { WorkflowFunction } from "./function.ts";

const REMEMBERED_MAX = 1000;

/** What this process has learned about a workflow or an entity. */
interface Knowledge {
  /** Stands for each line that was not looked up. */
  readonly roughPlace: string;
  /** Whether a message has lacked a line. All later calls are then looked up. */
  hasLackedLine: boolean;
  /** The latest runs whose functions were dropped before their ends, maybe because the host has refused an action. */
  readonly droppedRuns: Set<string>;
  /** The lines of the calls of `cx.run`, by the names and the source code of their steps. */
  readonly closures: Map<string, string>;
}

const knowledge = new WeakMap<object, Knowledge>();

function knowledgeOf(workflow: { place: string }): Knowledge {
  let known = knowledge.get(workflow);
  if (!known) {
    const roughPlace = `a call in the function at ${workflow.place}`;
    known = { roughPlace, hasLackedLine: false, droppedRuns: new Set(), closures: new Map() };
    knowledge.set(workflow, known);
  }
  return known;
}

export class CallPlaces {
  readonly #owner: WorkflowFunction;
  readonly #known: Knowledge;
  #isExact: boolean;
  #lastCallee: Callee | undefined;

  constructor(owner: WorkflowFunction) {
    this.#owner = owner;
    this.#known = knowledgeOf(owner.surroundings.workflow);
    this.#isExact = this.#known.droppedRuns.delete(owner.start.run) || owner.surroundings.findings !== undefined;
  }

  get #needsLine(): boolean {
    // A call outside of the turn breaks the function.
    return this.#isExact || this.#known.hasLackedLine || context.function !== this.#owner;
  }

  /** Returns the place of the call of a function that is running. */
  of(callee: Callee): string {
    this.#lastCallee = callee;
    return this.#needsLine ? placeOfCall(callee) : this.#known.roughPlace;
  }

  /** The step of a `cx.run` has no other definition, so its attempts always need this line. */
  ofClosure(callee: Callee, name: unknown, code: unknown): string {
    if (this.#needsLine || typeof name !== "string" || typeof code !== "function") return placeOfCall(callee);
    const { closures } = this.#known;
    const key = `${name} ${code}`;
    // All bound functions have the same source code.
    if (key.endsWith("{ [native code] }")) return placeOfCall(callee);
    const place = closures.get(key) ?? placeOfCall(callee);
    if (closures.size < REMEMBERED_MAX) closures.set(key, place);
    return place;
  }

  /** Returns the line for the latest result of `of`, while that call is still running. */
  exact(place: string): string {
    return place === this.#known.roughPlace && this.#lastCallee ? placeOfCall(this.#lastCallee) : place;
  }

  /** The next try of a broken function is a replay too, and its mistake comes after the end of the journal. */
  noteReplay(): void {
    this.#isExact = true;
  }

  /** Notes a text that a person may read. */
  noteMessage(text: string): void {
    this.#known.hasLackedLine ||= text.includes(this.#known.roughPlace);
  }

  noteDropBeforeEnd(): void {
    const { droppedRuns } = this.#known;
    if (droppedRuns.size >= REMEMBERED_MAX) droppedRuns.clear();
    droppedRuns.add(this.#owner.start.run);
  }
}
