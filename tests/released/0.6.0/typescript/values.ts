// A value of every type that the release documents.

import type { Schema } from "holdfast";
import * as v from "valibot";
import { z } from "zod";

export interface Case {
  value: unknown;
  schema?: Schema;
}

class Money {
  readonly cents: number;

  constructor(cents: number) {
    this.cents = cents;
  }

  toJSON(): string {
    return `${this.cents} ct`;
  }
}

const MORNING = new Date("2027-03-27T09:00:00.250Z");

export const CASES: Record<string, Case> = {
  null: { value: null },
  undefined: { value: undefined, schema: z.undefined() },
  text: { value: 'Müller "&" 👩\n' },
  numbers: { value: [0, -7, 0.1, 0.1 + 0.2, 5e-324, Number.MAX_SAFE_INTEGER, 2 ** 60, 1e22] },
  plain: { value: { z: [1, null, []], a: { ok: true, no: false }, 10: "ten", 9: {} } },
  date: { value: MORNING, schema: z.date() },
  bigint: { value: [0n, -7n, 2n ** 70n], schema: z.array(z.bigint()) },
  set: { value: new Set(["pear", "apple", "fig"]), schema: z.set(z.string()) },
  map: { value: new Map().set(7, MORNING).set(-1, new Date(0)), schema: z.map(z.number(), z.coerce.date()) },
  bytes: { value: new Uint8Array([0, 255, 254, 32]), schema: z.instanceof(Uint8Array) },
  buffer: { value: Buffer.from("März"), schema: z.instanceof(Buffer) },
  "to-json": { value: new Money(500), schema: z.string().transform((text) => new Money(Number.parseInt(text, 10))) },
  nested: {
    value: { id: 2n ** 63n, lines: [{ due: MORNING, note: null }, { due: MORNING }] },
    schema: z.object({ id: z.bigint(), lines: z.array(z.object({ due: z.date(), note: z.string().nullish() })) }),
  },
  valibot: {
    value: { at: MORNING, id: 7n, tags: new Set(["b", "a"]), stock: new Map([["desk", 2]]) },
    schema: v.object({ at: v.date(), id: v.bigint(), tags: v.set(v.string()), stock: v.map(v.string(), v.number()) }),
  },
};
