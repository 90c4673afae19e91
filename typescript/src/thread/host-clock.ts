// `HostClock`: converts times of the host to those of `monotonicMs`.

/** The host rounds its time to milliseconds. */
const ROUNDING_MS = 1;

export class HostClock {
  // The difference between the clock of this program and that of the host lies between these two.
  #lowMs = Number.NEGATIVE_INFINITY;
  #highMs = Number.POSITIVE_INFINITY;

  /** Notes that the host has read its clock between two times of this program. A slow answer changes nothing. */
  calibrate(askedMs: number, hostMs: number, answeredMs: number): void {
    const lowMs = askedMs - hostMs - ROUNDING_MS;
    const highMs = answeredMs - hostMs + ROUNDING_MS;
    const hasDrifted = lowMs > this.#highMs || highMs < this.#lowMs;
    this.#lowMs = hasDrifted ? lowMs : Math.max(lowMs, this.#lowMs);
    this.#highMs = hasDrifted ? highMs : Math.min(highMs, this.#highMs);
  }

  /** Returns the earliest time that a time of the host can mean, so that an error only shortens a lease. */
  toLocal(hostMs: number): number {
    return this.#isSame ? hostMs : hostMs + this.#lowMs;
  }

  /** How much later than the result of `toLocal` the true time may be. */
  get uncertaintyMs(): number {
    return this.#isSame ? 0 : this.#highMs - this.#lowMs;
  }

  /** With Node on Linux, both programs read the same clock. */
  get #isSame(): boolean {
    return this.#lowMs <= 0 && this.#highMs >= 0;
  }
}
