// `WorkRecord`: describes a running turn or attempt in shared memory, so that the watchdog needs no message for it.

/** The cluster accepts no longer name of a step or ID of a run. */
const TEXT_BYTES_MAX = 256;
const Field = { id: 0, leaseEndMs: 1, runBytes: 2, stepBytes: 3 } as const;
const FIELDS = Object.keys(Field).length;
const RUN_OFFSET = FIELDS * Float64Array.BYTES_PER_ELEMENT;
const STEP_OFFSET = RUN_OFFSET + TEXT_BYTES_MAX;
const RECORD_BYTES = STEP_OFFSET + TEXT_BYTES_MAX;

export function memoryFor(records: number): SharedArrayBuffer {
  return new SharedArrayBuffer(records * RECORD_BYTES);
}

export function recordsIn(memory: SharedArrayBuffer): WorkRecord[] {
  return Array.from({ length: memory.byteLength / RECORD_BYTES }, (_, position) => new WorkRecord(memory, position));
}

/**
 * Only the main thread writes. The watchdog may see a record in the middle of a change, so it acts only on one that has
 * had the same ID in several checks.
 */
export class WorkRecord {
  /** `Atomics` need a view of integers. */
  readonly #integers: BigInt64Array;
  readonly #numbers: Float64Array;
  readonly #bytes: Buffer;

  constructor(memory: SharedArrayBuffer, position = 0) {
    const offset = position * RECORD_BYTES;
    this.#integers = new BigInt64Array(memory, offset, FIELDS);
    this.#numbers = new Float64Array(memory, offset, FIELDS);
    this.#bytes = Buffer.from(memory, offset, RECORD_BYTES);
  }

  /** The ID of the call of the host, or 0 if the record is free. */
  get id(): number {
    return Number(Atomics.load(this.#integers, Field.id));
  }

  /** The end of the lease when the attempt began, by the clock of `monotonicMs`. */
  get leaseEndMs(): number {
    return this.#read("leaseEndMs");
  }

  get run(): string {
    return this.#bytes.toString("utf8", RUN_OFFSET, RUN_OFFSET + this.#read("runBytes"));
  }

  get step(): string {
    return this.#bytes.toString("utf8", STEP_OFFSET, STEP_OFFSET + this.#read("stepBytes"));
  }

  setCall(id: number, run: string): void {
    this.#numbers[Field.runBytes] = this.#bytes.write(run, RUN_OFFSET, TEXT_BYTES_MAX);
    Atomics.store(this.#integers, Field.id, BigInt(id));
  }

  /** Call this before `setCall`, which publishes the record. */
  setStep(step: string, leaseEndMs: number): void {
    this.#numbers[Field.stepBytes] = this.#bytes.write(step, STEP_OFFSET, TEXT_BYTES_MAX);
    this.#numbers[Field.leaseEndMs] = leaseEndMs;
  }

  clear(): void {
    Atomics.store(this.#integers, Field.id, 0n);
  }

  #read(field: keyof typeof Field): number {
    return this.#numbers[Field[field]] as number;
  }
}
