// What a client reads about dead letters, other losses, and requests for later.

import { type Leftover, readLeftovers } from "./leftovers.ts";
import { date, reader } from "./reader.ts";

/** A request that an entity has refused or could not deliver, and keeps until it is retried or discarded. */
export interface DeadLetter {
  /** The ID of the entity. */
  runId: string;
  /** The ID of the request. */
  id: string;
  /** The name of its handler. */
  name: string;
  /** Its input, as plain JSON. */
  input: unknown;
  /** The run that has sent it. It is `null` for a client. */
  sender: string | null;
  /** The name of the entity. */
  workflow: string;
  /** The version that has refused it. */
  version: number;
  /** The code of the refusal. */
  code: string;
  /** The message of the refusal. */
  message: string;
  /** Where the handler has thrown, if it has a bug. */
  traceback: string | null;
  /** The key of all dead letters with this workflow, name and code. */
  cause: string;
  /** When it arrived first. */
  arrived: Date;
  /** When it was refused last. */
  refused: Date;
  /** Whether a program is wrong. Otherwise a handler or a person has refused it. */
  mistake: boolean;
  /** Whether it is retried without a person once the code changes. */
  automaticRetry: boolean;
  /** What its handler has done, and no undo has taken back. */
  lastingSteps: string[];
  /** Up to 20 operations that a retry inherits. It repeats everything else. */
  leftovers: Leftover[];
  /**
   * The run that has not taken what a handler has sent or started. A retry sends it again. It is `null` if the entity has
   * refused the request.
   */
  targetRunId: string | null;
}

/** What a run has dropped for one cause, or keeps as dead letters. */
export interface Loss {
  /** The name of the request, if one was refused. */
  request: string | null;
  /** The code of the refusal, or one such as `UNREAD_SIGNAL`. */
  code: string;
  /** The newest message. */
  message: string;
  /** The key with which {@link Client.runs} lists all runs with this loss. */
  cause: string;
  /** When it happened first. */
  since: Date;
  /** How many requests are kept. */
  deadLetters: number;
  /** How often something was not kept. */
  dropped: number;
}

/** A request that was sent for later. */
export interface DelayedRequest {
  /** Its name. */
  name: string;
  /** The ID of the run that has sent it. */
  sender: string;
  /** The ID of the run that gets it. */
  target: string;
  /** When it is delivered. */
  due: Date;
}

/** @internal */
export const readDeadLetter = reader<DeadLetter>({ arrived: date, refused: date, leftovers: readLeftovers });
