// The messages between this package and its host, which `docs/internals/guests.md` describes.

export const PROTOCOL = 2;
/** The additions to the protocol that this package uses if its host has them. */
export const FEATURES = ["look_ahead", "shutting_down"];

/** A call, a call without an ID that needs no answer, or an answer. */
export interface Frame {
  id?: number;
  call?: Partial<HostCalls>;
  answer?: unknown;
  error?: ErrorFields;
}

export interface ErrorFields {
  kind: string;
  message: string;
  code?: string;
  details?: string;
  after_ms?: number | undefined;
  limit?: string;
  traceback?: string;
  has_had_effect?: boolean;
  id?: string;
  explanation?: string;
  status?: string | null;
}

/** How this program answers a call of the host. */
export type Answer = ({ answer: unknown } | { error: ErrorFields }) & { read_key?: true };

/** The fields of each call of the host. */
export interface HostCalls {
  hello: { protocols: number[]; features?: string[]; version: string };
  registered: { worker: number };
  turn: Turn;
  drop: { function: number };
  step: StepCall;
  renew: { attempt: number; lease_end_ms: number };
  shutting_down: { attempt: number };
  stop: { attempt: number };
  ping: Record<string, never>;
  log: { level: "info" | "warn"; text: string };
  codec: { method: "encode" | "decode" | "digest_secret"; bytes: string };
}

export interface Turn {
  function: number;
  event: { start: Start } | { ended: Outcome & { op: number } } | { cancel: { reason: string } };
  now_ms: number;
  recorded: number;
  values?: Record<string, (string | null)[]>;
  ahead?: Guess[];
}

/** An operation that probably ends in a later turn of a replay, named by its key in the journal. */
export interface Guess extends Outcome {
  id: number;
  name: string;
  occurrence: number;
}

/** A turn that was played with a guess: what the function has got, and what it has requested. */
export interface GuessedTurn {
  id: number;
  op: number;
  recorded: number;
  actions: Action[];
}

export interface Start {
  worker: number;
  workflow: string;
  version: number;
  run: string;
  input: string;
  folded: string | null;
  is_check: boolean;
  /** Whether the host asks which fields of the input are not read. */
  checks_input?: boolean;
  schedule_zone: string | null;
  /** A `state` of `null` is the initial one. Without a request, the function only checks the state. */
  entity?: { state: string | null; request: { name: string; id: string } | null } | null;
}

export interface Outcome {
  done?: string;
  failed?: Failure;
  items?: Outcome[];
  request?: { name: string; id: string; input: string };
}

export interface Failure {
  code: string;
  message: string;
  attempts: number;
  item: number | null;
  run: string | null;
  details?: string;
}

/** One item of the answer to a turn. */
export interface Action {
  op?: number;
  at: string;
  do: object;
}

export type StepCall = ({ worker: number } | { function: number; op: number }) & {
  name: string;
  input: string;
  run: string;
  item: number | null;
  number: number;
  key: string;
  role?: "undo" | "probe";
  /** The options that the call of the step leaves at their defaults. */
  lacks?: string[];
  fence: string;
  /** The thread has converted it to the clock of `monotonicMs`. */
  lease_end_ms: number;
};
