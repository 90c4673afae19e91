// `Codec`, and the answers to a host that needs a payload encoded or decoded.

import { inspect } from "node:util";
import type { Pipe } from "../host/pipe.ts";
import type { HostCalls } from "../host/protocol.ts";

/** Bytes as a {@link Codec} returns them. WebCrypto returns an `ArrayBuffer`. */
export type Bytes = Uint8Array | ArrayBuffer;

/**
 * Encodes payloads before they leave the program, for example to encrypt them. Its methods may be async.
 *
 * Equal payloads must give equal bytes, in every process. Clients and workers need the same codec. The client waits for
 * each call of the codec, so a codec must not use the client.
 */
export interface Codec {
  /** Returns what the cluster stores in place of this JSON. */
  encode(payload: Uint8Array<ArrayBuffer>): Bytes | PromiseLike<Bytes>;
  /** Returns the JSON that was passed to `encode`, or throws if it cannot. */
  decode(encoded: Uint8Array<ArrayBuffer>): Bytes | PromiseLike<Bytes>;
  /**
   * A codec that changes its encryption key needs this method. It has to return the same secret as before the change,
   * because replays compare payloads by digests that depend on it.
   */
  digestSecret?(): Bytes | PromiseLike<Bytes>;
}

/** @internal */
export function checkCodec(codec: Codec): void {
  if (typeof codec?.encode === "function" && typeof codec.decode === "function") return;
  throw new TypeError("a codec needs the methods encode and decode");
}

/** @internal */
export function serveCodec(pipe: Pipe, codec: Codec): void {
  pipe.handlers.codec = (call, id) => {
    convert(codec, call).then(
      (answer) => pipe.answer(id, { answer }),
      (error) => pipe.answer(id, { error: { kind: "crashed", message: describe(error) } }),
    );
  };
}

async function convert(codec: Codec, { method, bytes }: HostCalls["codec"]): Promise<string> {
  // A small Buffer shares its memory with others, which a codec would see if it read `buffer`.
  const given = new Uint8Array(Buffer.from(bytes, "base64"));
  if (method === "decode") return base64Of(await codec.decode(given));
  if (method === "digest_secret" && codec.digestSecret) return base64Of(await codec.digestSecret());
  return base64Of(await codec.encode(given));
}

function base64Of(bytes: Bytes): string {
  if (ArrayBuffer.isView(bytes))
    return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString("base64");
  if (typeof bytes?.byteLength === "number") return Buffer.from(bytes).toString("base64");
  throw new TypeError(`a codec has to return a Uint8Array or an ArrayBuffer, and has returned ${typeof bytes}`);
}

/** The host cannot read a frame with half of a surrogate pair, and would wait for ever. */
function describe(error: unknown): string {
  return (error instanceof Error ? String(error) : inspect(error)).toWellFormed();
}
