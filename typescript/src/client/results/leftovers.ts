// What a client reads about the operations that a second try inherits.

import { listOf, reader } from "./reader.ts";

/** An operation of an earlier try. A second try recognizes it by its key name, or by its name and its input. */
export interface Leftover {
  /** The number that {@link Run.resume} takes as `sameAs`. */
  number: number;
  /** What it is, such as `"step wire"` or `"request pay to account-ada"`. */
  operation: string;
  /** What is known about its effect. */
  state: "done" | "unclear" | "failed" | "undone";
  /**
   * What the same call gets in the second try: the earlier result, the same idempotency key, a second try of the request
   * or the child run, or a pause until a person decides.
   */
  inheritance: "result" | "same_key" | "second_try" | "pause";
  /** Its input, as plain JSON. It is `null` if it has more than 4 KiB, and in the preview of a restart. */
  input: unknown;
}

/** A call of a second try that has the name of a {@link Leftover}, but another input. */
export interface UnmatchedCall {
  /** What it is, such as `"step wire"`. */
  operation: string;
  /** Its input, as plain JSON. It is `null` if it has more than 4 KiB. */
  input: unknown;
}

/** @internal */
export const readLeftovers = listOf(reader<Leftover>({}));
