// `Claim`: decides from the row of a step whether the code of the step, or of its undo, has to run.
//
// The state of a row is "done", "undone", or "doubted" if an undo has found no trace of its step. Until its transaction
// ends, a new row has a random state, which tells it from all earlier ones.

import { createHash, randomUUID } from "node:crypto";
import { Unsure } from "../errors.ts";
import type { Pipe } from "../host/pipe.ts";
import { log, warnOnce } from "../log.ts";
import { MARK, type RunningAttempt } from "../step/running-attempt.ts";
import { BadValue, decode, encodeOutput } from "../values/index.ts";
import { isPlainObject } from "../values/kinds.ts";
import { type Database, isTrusted, trusted } from "./libraries.ts";
import { warnOfLoop } from "./loops.ts";
import { CLAIM, FINISH, IS_SAME_TRANSACTION, type Query, UNCLAIM } from "./table.ts";

const OUTPUT_BYTES_MAX = 32 << 20;
const KEYS_REMEMBERED_MAX = 10_000;

/** An attempt has one key, so a second transaction would take the row of the first one for its own. */
const claimed = new WeakSet<RunningAttempt>();
/** A step with `fromStart` saves no mark, so only its own worker knows that it has committed. */
const committedKeys = new Set<string>();
/** Test clusters repeat their keys, so a row that this one has not inserted is from another. */
const keysOfTests = new WeakMap<Pipe, Set<string>>();

interface Options {
  fromStart: boolean;
  idleMs: number;
}

interface Row {
  step: string;
  digest: string;
  state: string;
  output: string | null;
  gone: unknown;
  name: string;
}

export class Claim {
  readonly #attempt: RunningAttempt;
  readonly #database: Database<unknown>;
  readonly #options: Options;
  readonly #isUndo: boolean;
  readonly #key: string;
  readonly #digest: string;
  readonly #claim = `begun ${randomUUID()}`;
  #state = this.#claim;
  #output: string | null = null;
  #table = "holdfast_steps";
  #stepHasOutput = false;
  #stepHasMark = false;

  constructor(attempt: RunningAttempt, database: Database<unknown>, options: Options) {
    if (claimed.has(attempt)) {
      throw new Unsure("it uses `once` twice, but has only one key; make each transaction a step of its own");
    }
    claimed.add(attempt);
    this.#attempt = attempt;
    this.#database = database;
    this.#options = options;
    this.#isUndo = attempt.call.role === "undo";
    attempt.hasUsedOnce = true;
    attempt.hasMarkWithoutRow = !this.#isUndo && !options.fromStart;
    const given = JSON.parse(attempt.call.input);
    this.#key = this.#isUndo ? given.key : attempt.idempotencyKey;
    this.#digest = digestOf(this.#isUndo ? given.input : given);
    warnOfLoop(attempt, this.#digest);
  }

  /** Talks to the cluster before the transaction, so that no lock is held meanwhile. */
  async prepare(): Promise<void> {
    if (this.#isUndo) {
      this.#stepHasOutput = (await this.#attempt.readText("output_of_step")) !== null;
      this.#stepHasMark = (await this.#attempt.readText("saved_by_step")) === JSON.stringify(MARK);
    } else if (this.#attempt.number === 1 && !this.#options.fromStart) {
      if (this.#attempt.hasSaved) {
        this.#warn(
          "has saved a value, which `once` replaces; " +
            "make the transaction a step of its own, or set fromStart if the step has always used `once`",
        );
      }
      await this.#attempt.save(MARK);
    }
  }

  /** Inserts or locks the row, which orders this attempt among all others. Returns whether the code has to run. */
  async take(query: Query): Promise<boolean> {
    const { idleMs } = this.#options;
    const { runId, step } = this.#attempt;
    const values = { key: this.#key, runId, step, digest: this.#digest, claim: this.#claim, idleMs: String(idleMs) };
    const [row] = await query<Row>(CLAIM[this.#database.dialect], values);
    if (!row) throw new TypeError("the function query of the database has to return the rows of RETURNING");
    if (!isTrusted(this.#database)) await this.#refuseAutocommit(query);
    const conflict = this.#conflictWith(row);
    if (conflict) {
      const advice =
        "if this call has to write, delete the row and resume the run; otherwise use `holdfast step complete`";
      throw new Unsure(`the row ${this.#key} of holdfast_steps ${conflict}; ${advice}`);
    }
    if (!row.name.includes(":")) this.#table = row.name; // a colon would begin a parameter
    this.#state = row.state;
    this.#output = row.output?.slice("=".length) ?? null;
    if (this.#attempt.pipe.options.isTest) this.#warnOfEarlierTest();
    return this.#isUndo ? await this.#needsUndo(query) : row.state === this.#claim;
  }

  #warnOfEarlierTest(): void {
    const { pipe } = this.#attempt;
    const keys = keysOfTests.get(pipe) ?? new Set();
    if (this.#state === this.#claim) {
      keysOfTests.set(pipe, keys.add(this.#key));
    } else if (!keys.has(this.#key) && !this.#isUndo) {
      this.#warn(
        "finds a row of an earlier test in holdfast_steps, so `once` skips its code; " +
          "test clusters repeat their keys, so empty the table before each test",
      );
    }
  }

  #warn(what: string): void {
    warnOnce(`step ${this.#attempt.step} at ${this.#attempt.definition.place} ${what}`);
  }

  async #refuseAutocommit(query: Query): Promise<void> {
    if (await this.#isInTransaction(query)) return void trusted(this.#database);
    await query(UNCLAIM, { key: this.#key, claim: this.#claim });
    throw new Unsure(
      "nothing is written, because its connection is in autocommit mode, where nothing rolls back; " +
        "the function transaction of its database has to send BEGIN on the connection that query uses",
    );
  }

  async #isInTransaction(query: Query): Promise<boolean> {
    if (this.#database.dialect === "postgresql") {
      return (await query(`SELECT 1 WHERE ${IS_SAME_TRANSACTION}`, { claim: this.#claim })).length > 0;
    }
    try {
      await query("BEGIN", {}); // SQLite refuses this within a transaction, which goes on
    } catch {
      return true;
    }
    await query("ROLLBACK", {}).catch(() => {}); // a pool may have done that already
    return false;
  }

  #conflictWith({ step, digest, state, gone }: Row): string | undefined {
    if (gone !== null) return "is from a run that was gone, so the ID is used again, or a backup was restored";
    if (!["done", "undone", "doubted", this.#claim].includes(state)) {
      return "is from an attempt that has committed a part of its work by itself";
    }
    if (["undone", "doubted"].includes(state) && !this.#isUndo) {
      return "says that the step was undone, as can happen after a restore";
    }
    const isSameCall = digest === this.#digest && (this.#isUndo || step === this.#attempt.step);
    return isSameCall ? undefined : `is from another call, of step ${step}, as can happen after a restore`;
  }

  async #needsUndo(query: Query): Promise<boolean> {
    if (this.#state === "undone") return false;
    const attempt = this.#attempt;
    if (this.#state === "done") {
      if (this.#stepHasOutput || this.#output === null || this.#output === "null") return true;
      claimed.delete(attempt);
      attempt.giveOutputOfStep(this.#output);
      throw new Error("the undo is called again, with the output that `once` has found in the row of its step");
    }
    if (!this.#stepHasOutput) {
      await this.#setState(query, this.#stepHasMark || this.#options.fromStart ? "undone" : "doubted");
      return false;
    }
    // Neither `cx.addUndo` nor a mock writes a row, and test clusters repeat their keys.
    const hasRunCode = attempt.call.undoes_step && !attempt.pipe.options.isTest;
    if (this.#stepHasMark || (hasRunCode && committedKeys.has(this.#key))) {
      throw new Unsure(
        "its step has completed with `once`, but has no row in holdfast_steps, so the database may have lost that " +
          "commit, as in a failover; undo its effect by hand if it is there, and record that with " +
          "`holdfast step complete`",
      );
    }
    if (hasRunCode && this.#options.fromStart) {
      log.warn(
        `undo ${attempt.step} of run ${attempt.runId} finds no row of its completed step in holdfast_steps, and runs; ` +
          "unless that step has returned without a commit of `once`, the database has lost the commit, as in a failover",
      );
    }
    return true;
  }

  async finish(query: Query, output: unknown): Promise<void> {
    const text = this.#isUndo ? null : this.#encode(output);
    this.#output = output === undefined ? null : text;
    await this.#setState(query, this.#isUndo ? "undone" : "done");
  }

  /** After the commit. The first attempt reads its output back too, so that all attempts return the same. */
  result(): unknown {
    this.#attempt.hasMarkWithoutRow = false;
    if (this.#state === "done") rememberCommit(this.#key);
    if (this.#state === "doubted") {
      throw new Unsure(
        "its step has neither an output nor a row in holdfast_steps, and may have run without `once`; " +
          "undo its effect by hand if it has had one, and record that with `holdfast step complete`; " +
          "if the step has always used `once`, set fromStart and resume the run",
      );
    }
    return this.#output === null ? undefined : decode(this.#output, this.#attempt.definition.output);
  }

  #encode(output: unknown): string {
    try {
      const text = encodeOutput(this.#attempt.definition, output);
      if (Buffer.byteLength(text) > OUTPUT_BYTES_MAX) throw new BadValue(`it has more than ${OUTPUT_BYTES_MAX} bytes`);
      return text;
    } catch (cause) {
      if (!(cause instanceof BadValue)) throw cause;
      const why = this.#attempt.pipe.options.hasCodec ? "" : `: ${cause.message}`;
      throw new Unsure(`nothing is written, because the output cannot be recorded${why}`, { cause });
    }
  }

  async #setState(query: Query, state: string): Promise<void> {
    const values = { key: this.#key, found: this.#state, claim: this.#claim, state, output: this.#output };
    if ((await query(FINISH[this.#database.dialect](this.#table), values)).length === 0) {
      const advice = "`once` commits for the step, so remove its commit or rollback";
      throw new Unsure(`its transaction has ended early, so a part of its work may be written; ${advice}`);
    }
    this.#state = state;
  }
}

function rememberCommit(key: string): void {
  committedKeys.add(key);
  const [oldest = key] = committedKeys;
  if (committedKeys.size > KEYS_REMEMBERED_MAX) committedKeys.delete(oldest);
}

function digestOf(input: unknown): string {
  const sorted = (_: string, value: unknown) =>
    isPlainObject(value) ? Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1))) : value;
  return createHash("sha256").update(JSON.stringify(input, sorted)).digest("hex");
}
