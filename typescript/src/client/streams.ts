// Reads the streams of a run and follows its views. The host keeps nothing between two calls of a reader.

import type { Stream, View } from "../definitions/names.ts";
import type * as wire from "../host/wire.ts";
import { decode } from "../values/index.ts";
import type { WaitingOptions } from "./waiting.ts";

/** The options of {@link Run.read}. */
export interface ReadOptions extends WaitingOptions {
  /**
   * The position of a batch, or of a request ({@link SentRequest.streamPosition}). By default, reading begins with the
   * oldest batch that is kept. `null` stands for a missing HTTP header.
   */
  after?: string | null | undefined;
  /** With `false`, the loop ends once it has got all that the stream has at the moment. */
  follow?: boolean | undefined;
}

/** Pieces that were emitted together. {@link Run.read} yields them. */
export interface StreamBatch<T> {
  /** The pieces, in their order. */
  pieces: T[];
  /** Pass it as `after` to continue after this batch. The positions of a run sort as strings. */
  position: string;
  /** When the cluster has stored the batch. */
  at: Date;
  /** The name of the step or undo that has emitted it. It is `null` if the workflow function has. */
  step: string | null;
  /** The number of that step in the journal, which differs between two calls of one step. */
  entry: number | null;
  /** Another attempt at the step begins with this batch, so the earlier batches of this `entry` are void. */
  isRetry: boolean;
  /** The batches before this one are deleted. Only the first batch of a read without `after` has this. */
  isTruncated: boolean;
}

/** A stream to which a run has emitted. {@link Run.streams} returns them. */
export interface StreamInfo {
  /** The name of the stream. */
  name: string;
  /** The number of the batches that are kept. */
  batches: number;
  /** The size of these batches. */
  bytes: number;
  /** The position of the newest batch. */
  last: string;
  /** Whether the first batches are deleted. */
  truncated: boolean;
}

/** Lets a web page read one stream. {@link Run.streamToken} returns it. */
export interface StreamToken {
  /** The value of the parameter `token` in the URL of the stream. */
  token: string;
  /** When the token stops working. */
  expires: Date;
}

type Ask = <T>(call: wire.RunCall) => Promise<T>;

/** @internal */
export async function* batchesOf<T>(ask: Ask, stream: Stream<T>, options: ReadOptions): AsyncGenerator<StreamBatch<T>> {
  const wait = options.follow ?? true;
  let after = options.after;
  let isTruncated = false;
  for (;;) {
    const page = await ask<wire.Page>({ read: { stream: stream.name, after, wait } });
    isTruncated ||= page.truncated;
    for (const { pieces, position, at_ms, step, entry, retry } of page.batches) {
      const values = pieces.map((piece) => decode(piece, stream.schema) as T);
      yield { pieces: values, position, at: new Date(at_ms), step, entry, isRetry: retry, isTruncated };
      isTruncated = false;
    }
    if (page.ended || (!wait && page.up_to_date)) return;
    after = page.next;
  }
}

/** @internal */
export async function* valuesOf<T>(ask: Ask, view: View<T>): AsyncGenerator<T> {
  let after: string | undefined;
  for (;;) {
    const seen = await ask<wire.ViewChange>({
      watch: { name: view.name, after },
    });
    if (seen.value !== null) yield decode(seen.value, view.schema) as T;
    if (seen.ended) return;
    after = seen.tag;
  }
}
