// `Emitter`: passes the pieces of one attempt to the host, in their order.
//
// The host answers calls in any order, so only one is open at a time. The pieces that come meanwhile share the next.

import type { Stream } from "../definitions/names.ts";
import { Fail, Stopped } from "../errors.ts";
import type * as wire from "../host/wire.ts";
import { describe } from "../source-lines.ts";
import { BadValue, encode } from "../values/index.ts";

const UNSENT_BYTES_MAX = 1024 * 1024;
/** A batch has at most 256 KiB, with the brackets of its list. */
const PIECE_BYTES_MAX = 256 * 1024 - 2;

interface Pieces {
  stream: string;
  texts: string[];
  bytes: number;
}

export class Emitter {
  readonly #callHost: (call: wire.AttemptCall) => Promise<void>;
  #queue: Pieces[] = [];
  #unsentBytes = 0;
  #sending: Promise<void> | undefined;
  #room: PromiseWithResolvers<void> | undefined;
  #error: unknown;
  #isClosed = false;

  constructor(callHost: (call: wire.AttemptCall) => Promise<void>) {
    this.#callHost = callHost;
  }

  /** Takes a piece, or throws the error of an earlier one. It waits if too much is unsent. */
  async add(stream: Stream, piece: unknown): Promise<void> {
    if (this.#error || this.#isClosed) throw this.#error ?? new Stopped();
    const what = `a piece of stream ${stream.name}`;
    let text: string;
    try {
      text = encode(what, piece, stream.schema);
    } catch (error) {
      // Even the error of a getter has to fail the attempt, because nothing may await this call.
      throw this.#refuse(error instanceof BadValue ? error.message : `${what} cannot be recorded: ${describe(error)}`);
    }
    const bytes = Buffer.byteLength(text);
    if (bytes > PIECE_BYTES_MAX) {
      throw this.#refuse(`${what} has ${bytes} bytes, and at most ${PIECE_BYTES_MAX} are allowed; split it`);
    }
    this.#enqueue(stream.name, text, bytes);
    this.#sending ??= this.#sendAll();
    if (this.#unsentBytes < UNSENT_BYTES_MAX) return;
    this.#room ??= Promise.withResolvers();
    await this.#room.promise;
  }

  /** Returns after the last piece, with the error of one that was not stored. */
  async close(): Promise<unknown> {
    this.#isClosed = true;
    await this.#sending;
    return this.#error;
  }

  /** Drops what is unsent, and rejects all later pieces. */
  fail(error: unknown): void {
    this.#error ??= error;
    this.#queue = [];
    this.#room?.reject(this.#error);
    this.#room = undefined;
  }

  /** A retry would emit the same piece again. The pieces before it are still sent. */
  #refuse(why: string): unknown {
    this.#error = new Fail("NOT_EMITTED", why);
    return this.#error;
  }

  #enqueue(stream: string, text: string, bytes: number): void {
    let last = this.#queue.at(-1);
    if (last?.stream !== stream || last.bytes >= UNSENT_BYTES_MAX) {
      last = { stream, texts: [], bytes: 0 };
      this.#queue.push(last);
    }
    last.texts.push(text);
    last.bytes += bytes;
    this.#unsentBytes += bytes;
  }

  async #sendAll(): Promise<void> {
    for (let next = this.#queue.shift(); next; next = this.#queue.shift()) {
      try {
        await this.#callHost({ emit: { stream: next.stream, pieces: next.texts } });
      } catch (error) {
        this.fail(error);
      }
      this.#unsentBytes -= next.bytes;
      if (this.#unsentBytes < UNSENT_BYTES_MAX) {
        this.#room?.resolve();
        this.#room = undefined;
      }
    }
    this.#sending = undefined;
  }
}
