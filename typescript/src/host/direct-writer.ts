// `DirectWriter`: writes to a pipe without the event loop, which the code that runs next may block or end.

import type { Socket } from "node:net";
import { monotonicMs, setTimeout, writeSync } from "../real.ts";

/** A reader that takes nothing for this long may be frozen, and steps need the event loop to stop in time. */
const PATIENCE_MS = 200;
const RETRY_BLOCKING_AFTER_MS = 0.1;
const RETRY_IN_LOOP_AFTER_MS = 10;
/** The pipes of other runtimes can only be written as streams. */
export const CAN_WRITE_DIRECTLY = !("bun" in process.versions || "deno" in process.versions);

const neverNotified = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));

/** A stream writes only what fits into the pipe at once. This waits for the reader to make room. */
export class DirectWriter {
  readonly #pipe: Socket;
  readonly #unsent: Buffer[] = [];
  #fullSinceMs: number | undefined;
  #hasTimer = false;

  constructor(pipe: Socket) {
    this.#pipe = pipe;
  }

  /** Returns whether the bytes have surely left this process. If not, the next call or the event loop sends them. */
  write(bytes: Buffer): boolean {
    this.#unsent.push(bytes);
    return this.#flush();
  }

  #flush(): boolean {
    for (let bytes = this.#unsent[0]; bytes; bytes = this.#unsent[0]) {
      const written = this.#writeSome(bytes);
      if (written === bytes.length) this.#unsent.shift();
      else this.#unsent[0] = bytes.subarray(written);
      if (written > 0) {
        this.#fullSinceMs = undefined;
      } else if (!this.#waitForRoom()) {
        this.#flushLater();
        return false;
      }
    }
    return true;
  }

  /** Returns the number of bytes that are done with. After the end of the reader, these are all. */
  #writeSome(bytes: Buffer): number {
    if (this.#pipe.destroyed) return bytes.length;
    // Node has had this field for many years, but does not document it.
    const { fd } = (this.#pipe as unknown as { _handle: { fd: number } })._handle;
    try {
      return writeSync(fd, bytes);
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (code === "EAGAIN" || code === "ENOBUFS") return 0;
      this.#pipe.destroy();
      return bytes.length;
    }
  }

  /** Returns false once it has waited for too long. */
  #waitForRoom(): boolean {
    this.#fullSinceMs ??= monotonicMs();
    if (monotonicMs() - this.#fullSinceMs > PATIENCE_MS) return false;
    Atomics.wait(neverNotified, 0, 0, RETRY_BLOCKING_AFTER_MS);
    return true;
  }

  #flushLater(): void {
    if (this.#hasTimer) return;
    this.#hasTimer = true;
    setTimeout(() => {
      this.#hasTimer = false;
      this.#flush();
    }, RETRY_IN_LOOP_AFTER_MS).unref();
  }
}
