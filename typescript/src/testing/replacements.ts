// `Replacements`: the mocks and the errors that a test has put in the place of steps.

import { AssertionError } from "node:assert";
import type { AnyStep, StepCode } from "../definitions/step.ts";
import { Fail } from "../errors.ts";
import { isAssertion } from "../step/execute.ts";
import type { Definitions } from "../worker/registry.ts";

type Code = StepCode<never, unknown>;

export class Replacements {
  readonly #mocks = new Map<string, Code>();
  readonly #failures = new Map<string, { times: number; error: unknown }[]>();
  /** The names that a test has written as strings, and that no attempt has had. They may be misspelled. */
  readonly #unused = new Set<string>();
  readonly #used = new Set<string>();
  /** The first assertion that has failed in a mock. */
  #failedAssertion: Error | undefined;

  mock(step: string, code: Code): void {
    this.#mocks.set(step, this.#withoutRetriedAssertions(code));
  }

  fail(step: string, times: number, error: unknown): void {
    if (times > 0) this.#failures.set(step, [...(this.#failures.get(step) ?? []), { times, error }]);
  }

  expect(step: string): void {
    if (!this.#used.has(step)) this.#unused.add(step);
  }

  takeFailedAssertion(): Error | undefined {
    const error = this.#failedAssertion;
    this.#failedAssertion = undefined;
    return error;
  }

  takeUnused(): string[] {
    const names = [...this.#unused];
    this.#unused.clear();
    return names;
  }

  /** Returns what the next attempt of a step executes instead of its code. */
  next(step: string): Code | undefined {
    this.#used.add(step);
    this.#unused.delete(step);
    const failures = this.#failures.get(step);
    const failure = failures?.[0];
    if (!failure) return this.#mocks.get(step);
    failure.times -= 1;
    if (failure.times === 0) failures.shift();
    return () => Promise.reject(failure.error);
  }

  /** Gives code to the steps in a list that have none, so that a worker can register them. */
  withStandIns(steps: Definitions<AnyStep> | undefined): Definitions<AnyStep> | undefined {
    if (!Array.isArray(steps)) return steps;
    return steps.map((step: AnyStep) =>
      step?.kind === "step" && !step.code ? { ...step, code: this.#standIn } : step,
    );
  }

  readonly #standIn = this.#withoutRetriedAssertions((_, { step }) => {
    throw new AssertionError({ message: `step ${step} has no code; give it a mock` });
  });

  /** The step would otherwise be retried for a day. The workflow may catch its failure, so the error is kept as well. */
  #withoutRetriedAssertions(code: Code): Code {
    return async (input, attempt) => {
      try {
        return await code(input, attempt);
      } catch (error) {
        if (!isAssertion(error)) throw error;
        this.#failedAssertion ??= error;
        throw new Fail("ASSERTION_FAILED", error.message, { cause: error });
      }
    };
  }
}
