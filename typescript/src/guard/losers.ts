// Finds signals and requests that go to a wait which has lost a `Promise.race`, and that nothing reads.
//
// Such a wait cannot be closed, because the function may keep its promise and await it later. So this only watches.

import { context, shared } from "../context.ts";
import type { Callee } from "../source-lines.ts";
import type { WorkflowFunction } from "../workflow/function.ts";
import type { OpenOperation } from "../workflow/operation.ts";
import type { Check } from "./state.ts";
import { Swap } from "./wrappers.ts";

const ADVICE = "use cx.race or the option timeout";

/** The ends of a promise after which each of these ignores its other promises. */
const COMBINATORS = { race: ["fulfilled", "rejected"], any: ["fulfilled"], all: ["rejected"] };

const reads = shared("reads", () => ({ counts: new WeakMap<object, number>(), isPaused: false }));

/**
 * `await` and `then` both read the constructor of a promise. Unlike a subclass or another `then`, this prototype does not
 * change the order of microtasks, on which recorded runs depend.
 */
const COUNTING = Object.create(Promise.prototype, {
  constructor: {
    get(this: object) {
      if (!reads.isPaused) countRead(this);
      return Promise;
    },
  },
});

function readsOf(promise: object): number {
  return reads.counts.get(promise) ?? 0;
}

function countRead(promise: object): void {
  reads.counts.set(promise, readsOf(promise) + 1);
}

/** Returns whether the reads of a value are counted from now on. */
function countReads(value: unknown): value is Promise<unknown> {
  const prototype = value instanceof Promise && Object.getPrototypeOf(value);
  return (
    prototype === COUNTING || (prototype === Promise.prototype && Reflect.setPrototypeOf(value as object, COUNTING))
  );
}

/** A signal or a request that a wait has got. */
interface Message {
  /** For example "signal paid". */
  subject: string;
  at: string;
  wait: Promise<unknown>;
  /** The promises in races that it has fulfilled: the wait, or what follows from the wait. */
  carriers: Set<Promise<unknown>>;
  /** Whether the function has begun another wait for it. */
  isMissed: boolean;
  isReported: boolean;
}

/** Each carrier other than the wait has read the wait once. */
function isUnread({ wait, carriers }: Message): boolean {
  const others = [...carriers].filter((carrier) => carrier !== wait);
  return carriers.size > 0 && readsOf(wait) <= others.length && others.every((other) => readsOf(other) === 0);
}

export class Losers {
  readonly #owner: WorkflowFunction;
  #unread: Message[] = [];
  /** What has arrived in this turn. */
  #arrived: Message | undefined;

  constructor(owner: WorkflowFunction) {
    this.#owner = owner;
  }

  noteWait(operation: OpenOperation): void {
    countReads(operation.promise);
    if (!operation.takes || operation.takes.alongside) return;
    for (const message of this.#unread) message.isMissed ||= operation.takes.names.includes(message.subject);
  }

  noteArrival(operation: OpenOperation, request: string | undefined): void {
    const wait = operation.promise;
    const subject = request === undefined ? operation.takes?.names[0] : `request ${request}`;
    if (!subject || Object.getPrototypeOf(wait) !== COUNTING) return;
    this.#arrived = { subject, at: operation.at, wait, carriers: new Set(), isMissed: false, isReported: false };
    this.#unread.push(this.#arrived);
  }

  /** A combinator reads only the promises that are fulfilled before it is decided. */
  noteRace(competitors: unknown[], decisive: string[]): void {
    let isDecided = false;
    for (const promise of competitors.filter(countReads)) {
      const onValue = (value: unknown) => {
        if (!isDecided) countRead(promise);
        // Code that follows a wait and returns nothing has used the value itself.
        if (value !== undefined || promise === this.#arrived?.wait) this.#arrived?.carriers.add(promise);
        isDecided ||= decisive.includes("fulfilled");
      };
      promise.then(onValue, () => {
        isDecided ||= decisive.includes("rejected");
      });
    }
  }

  /** A test fails only once it is certain that no code has seen a message for which the function has waited again. */
  endTurn(): void {
    const owner = this.#owner;
    this.#arrived = undefined;
    if (this.#unread.length === 0) return;
    this.#unread = this.#unread.filter(isUnread);
    for (const message of this.#unread.filter(({ isMissed }) => isMissed || owner.isOver)) {
      const what = `unread ${message.subject}`;
      const why = `a wait that has lost a race of promises has taken it; ${ADVICE} (${message.at})`;
      if (!message.isReported) owner.warn(what, why);
      message.isReported = true;
      if (owner.isOver && message.isMissed && readsOf(message.wait) === 0) owner.failTests(`${what}: ${why}`);
    }
  }
}

export function watchRaces(): Check {
  const swaps = Object.entries(COMBINATORS).map(
    ([name, decisive]) => new Swap(name, (original) => wrapCombinator(original, decisive)),
  );
  return {
    enter() {
      reads.isPaused = false;
      for (const swap of swaps) swap.apply(Promise);
    },
    leave() {
      for (const swap of swaps) swap.undo();
    },
    endTurn: (owner) => owner.losers.endTurn(),
  };
}

function wrapCombinator(original: Callee, decisive: string[]): Callee {
  return function (this: unknown, ...args: unknown[]) {
    const [competitors] = args;
    const owner = context.function;
    if (!owner?.waits.size || !Array.isArray(competitors)) return Reflect.apply(original, this, args);
    reads.isPaused = true;
    try {
      owner.losers.noteRace(competitors, decisive);
      return Reflect.apply(original, this, args);
    } finally {
      reads.isPaused = false;
    }
  };
}
