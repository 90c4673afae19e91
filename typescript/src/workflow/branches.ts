// Runs the branches of a workflow function a few at a time, until enough have succeeded or too many have failed.

import { refuseUnlessReplayed } from "../context.ts";
import { Fail, Withdrawn } from "../errors.ts";
import { type BranchOptions, bound, count, refuseUnknown } from "../options.ts";
import type { Settled } from "./cx.ts";
import type { WorkflowFunction } from "./function.ts";
import { checkLoser, runningBranch } from "./outer-cx.ts";
import { Scope } from "./scope.ts";

/** Begins a branch in its scope. An operation of a race has begun already. */
export type Competitor = ((scope: Scope) => unknown) | Promise<unknown>;

export interface Ends<T> {
  /** The number of all branches. */
  branches: number;
  /** Those that have ended, by their positions, in the order of their ends. */
  ended: Map<number, Settled<T>>;
}

/** In a replay, a `maxInFlight` of 0 passes, and counts as 1. */
export function checkRules(rules: BranchOptions, branches: number): void {
  const { maxInFlight, enough, tolerate, ...rest } = rules;
  refuseUnknown("cx.branches", rest);
  count("enough", enough);
  bound("tolerate", tolerate);
  if (bound("maxInFlight", maxInFlight) === 0 && branches > 0) {
    refuseUnlessReplayed("maxInFlight is 0, so nothing could begin; use at least 1");
  }
}

function failuresMax({ enough, tolerate }: BranchOptions, branches: number): number {
  const spare = Math.max(branches - (enough ?? 0), 0);
  return Math.min(spare, tolerate ?? (enough === undefined ? 0 : spare));
}

/** If all operations of a `Promise.any` have failed, the branch has failed like the first of them. */
function unwrapped(error: unknown): unknown {
  const errors: unknown[] = error instanceof AggregateError ? error.errors : [];
  return errors.length > 0 && errors.every((one) => one instanceof Fail) ? errors[0] : error;
}

export class Branches<T> {
  readonly #owner: WorkflowFunction;
  readonly #parent: Scope;
  readonly #at: string;
  readonly #running = new Map<number, { scope: Scope; promise: unknown }>();
  readonly #unseenEnds: [number, PromiseSettledResult<T>][] = [];
  #onEnd: () => void = () => {};

  constructor(owner: WorkflowFunction, parent: Scope, at: string) {
    this.#owner = owner;
    this.#parent = parent;
    this.#at = at;
  }

  /** The branches that have not ended are withdrawn. An error that is no `Fail` ends all of them, and is thrown. */
  async run(branches: readonly Competitor[], rules: BranchOptions): Promise<Ends<T>> {
    const ends = new Map<number, Settled<T>>();
    const { enough = branches.length, maxInFlight = branches.length } = rules;
    const tolerated = failuresMax(rules, branches.length);
    let begun = 0;
    let failed = 0;
    try {
      while (ends.size < branches.length && ends.size - failed < enough && failed <= tolerated) {
        const end = this.#unseenEnds.shift();
        const next = begun - ends.size < Math.max(maxInFlight, 1) ? branches[begun] : undefined;
        if (end) {
          const [position, result] = end;
          if (result.status === "rejected" && !(result.reason instanceof Fail)) throw result.reason;
          if (result.status === "rejected") failed += 1;
          ends.set(position, result);
        } else if (next) {
          this.#begin(begun++, next);
          // It may decide the end before the next one begins.
          await this.#owner.idle();
        } else {
          const ended = Promise.withResolvers<void>();
          this.#onEnd = ended.resolve;
          await ended.promise;
        }
      }
      return { branches: branches.length, ended: ends };
    } finally {
      if (this.#withdrawLosers(branches.slice(begun))) await this.#owner.idle();
    }
  }

  #begin(position: number, branch: Competitor): void {
    const scope = new Scope(this.#parent);
    const promise = typeof branch === "function" ? this.#call(branch, scope) : branch;
    this.#running.set(position, { scope, promise: typeof branch === "function" ? undefined : branch });
    const end = (result: PromiseSettledResult<T>) => {
      this.#running.delete(position);
      scope.release();
      this.#unseenEnds.push([position, result]);
      this.#onEnd();
    };
    promise.then(
      (value) => end({ status: "fulfilled", value: value as T }),
      (error) => end({ status: "rejected", reason: unwrapped(error) }),
    );
  }

  async #call(branch: (scope: Scope) => unknown, scope: Scope): Promise<unknown> {
    const outer = this.#owner.startingBranch;
    this.#owner.startingBranch = scope;
    try {
      return runningBranch.run(scope, branch, scope);
    } finally {
      this.#owner.startingBranch = outer;
    }
  }

  /** Returns whether there were any. */
  #withdrawLosers(notBegun: readonly Competitor[]): boolean {
    const losers = [...this.#running.values()];
    const promises = [...losers.map(({ promise }) => promise), ...notBegun].filter((one) => one instanceof Promise);
    if (losers.length + promises.length === 0 || !this.#owner.admits(this.#at)) return false;
    const withdrawn = new Withdrawn(`this branch was withdrawn at ${this.#at}`);
    const scopes = losers.flatMap(({ scope }) => [...scope.subtree()]);
    const operations = [
      ...scopes.flatMap((scope) => [...scope.operations]),
      ...promises.flatMap((promise) => this.#owner.openByPromise.get(promise) ?? []),
    ];
    for (const scope of scopes) if (!scope.withdrawn) checkLoser(this.#owner, scope);
    for (const { scope } of losers) scope.withdrawn = withdrawn;
    this.#owner.withdraw(operations, this.#at);
    for (const { scope } of losers) scope.abort(withdrawn);
    return true;
  }
}

/** Returns the outputs in the order of the branches, or throws the last failure if there were too many. */
export function outputsOf<T>(ends: Ends<T>, rules: BranchOptions): T[] {
  const failures = [...ends.ended.values()].filter((end) => end.status === "rejected");
  if (failures.length > failuresMax(rules, ends.branches)) throw failures.at(-1)?.reason;
  return settledOf(ends).flatMap((end) => (end.status === "fulfilled" ? [end.value] : []));
}

export function settledOf<T>({ branches, ended }: Ends<T>): Settled<T>[] {
  const stopped = (): Settled<T> => ({ status: "rejected", reason: new Fail("STOPPED", "the branch has not ended") });
  return Array.from({ length: branches }, (_, position) => ended.get(position) ?? stopped());
}
