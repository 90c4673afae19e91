// Tests of how an entity is defined, and how its state is read and written. They need no cluster.

import assert from "node:assert/strict";
import { test } from "node:test";
import * as v from "valibot";
import { z } from "zod";
import { type AnyEntity, type EntitySettings, entity } from "../src/definitions/entity.ts";
import { decodeState, encodeState } from "../src/values/index.ts";

function define(initial: object, settings: Partial<EntitySettings<object>> = {}): AnyEntity {
  return entity("sample", { state: () => initial, ...settings });
}

const read = (definition: AnyEntity, stored: unknown) => decodeState(definition, JSON.stringify(stored));
const plain = define({ cents: 0, address: { city: "" }, byName: {}, note: undefined });

test("without a schema, a missing field gets its initial value, and an empty object takes any keys", () => {
  const stored = { address: {}, byName: { ada: 1 }, note: "hi" };
  assert.deepEqual(read(plain, stored), { ...stored, cents: 0, address: { city: "" } });
});

test("without a schema, a stored field that the initial state lacks or that has another type is named", () => {
  assert.throws(() => read(plain, { balance: 300, address: { town: "Rome" } }), /the field balance, address\.town;/);
  assert.throws(() => read(plain, { constructor: 1 }), /nothing reads the field constructor/);
  assert.throws(() => read(plain, { cents: "300" }), /cents is a string, but the initial state has a number/);
  assert.throws(() => read(plain, [1]), /it is an array/);
});

test("a field that a schema leaves out is named, also in the items of a list and the values of a map", () => {
  const schemas = [
    z.object({ items: z.array(z.object({})), byId: z.map(z.string(), z.object({})) }),
    v.object({ items: v.array(v.object({})), byId: v.map(v.string(), v.object({})) }),
  ];
  for (const schema of schemas) {
    const stored = { cents: 1, items: [{}, { colour: 1 }, { colour: 2 }], byId: [["a", { size: 1 }]] };
    const initial = { items: [], byId: new Map() };
    assert.throws(() => read(define(initial, { schema }), stored), /the field cents, items\.colour, byId\.size;/);
    const dropping = define(initial, { schema, dropped: ["cents", "items.colour", "byId.size"] });
    assert.deepEqual(read(dropping, stored), { items: [{}, {}, {}], byId: new Map([["a", {}]]) });
  }
});

test("a field is dropped from each value of a record", () => {
  const dropping = define({ byId: {} }, { dropped: ["byId.*.size"] });
  assert.deepEqual(read(dropping, { byId: { a: { size: 1 }, b: { size: 2, n: 3 } } }), {
    byId: { a: {}, b: { n: 3 } },
  });
});

test("a client reads a state with an added field, but none with a renamed one", () => {
  for (const schema of [undefined, z.object({ cents: z.int().default(0) }), z.object({ cents: z.int().optional() })]) {
    const asClient = (text: string) =>
      decodeState(define({ cents: 0 }, { schema }), text, "client") as { cents: number };
    assert.equal(asClient('{"cents":300,"fee":1}').cents, 300);
    assert.throws(() => asClient('{"balance":300}'), /nothing reads the field balance/);
  }
});

test("no state shares an object with the initial state or with a migration", () => {
  const constant = { items: [] };
  const states = [
    decodeState(define(constant), null),
    read(define(constant), {}),
    read(define({}, { migrate: () => constant }), {}),
  ];
  for (const state of states) assert.notEqual((state as typeof constant).items, constant.items);
});

test("a migration keeps all digits of a long integer, and its mistakes are named", () => {
  const moving = define({ to: 0n }, { schema: z.object({ to: z.bigint() }), migrate: ({ from }) => ({ to: from }) });
  assert.deepEqual(decodeState(moving, '{"from":9007199254740993}'), { to: 9007199254740993n });
  assert.throws(() => read(define({}, { migrate: (stored) => stored.missing }), {}), /migrate has returned undefined/);
  assert.throws(() => read(define({}, { migrate: (stored) => stored.a.b }), {}), /has thrown TypeError.*test\.ts:\d+/);
});

test("a state is not written unless the next request would get it as it is", () => {
  const schema = z.object({ cents: z.int().min(0) });
  const wrong: [Partial<EntitySettings<object>>, object, RegExp][] = [
    [{}, { cents: Number.NaN }, /cents is NaN/],
    [{}, { cents: "010" }, /cents is a string/],
    [{}, { cents: 1, extra: 1 }, /the initial state lacks the field extra/],
    [{}, {}, /cents would have another value/],
    [{ schema }, { cents: -1 }, /cents does not match the schema/],
    [{ schema }, { cents: 1, extra: 1 }, /the schema lacks the field extra/],
    [{ dropped: ["extra"] }, { cents: 1, extra: 1 }, /extra would have another value/],
    [{ migrate: ({ cents }) => ({ cents: cents * 100 }) }, { cents: 1 }, /cents would have another value/],
  ];
  for (const [settings, state, message] of wrong) {
    assert.throws(() => encodeState(define({ cents: 0 }, settings), state, null), { name: "BadValue", message });
  }
});

test("a schema carries dates, bigints, sets and bytes through the state", () => {
  const schema = z.object({ at: z.date(), sum: z.bigint(), tags: z.set(z.string()), key: z.instanceof(Uint8Array) });
  const state = { at: new Date(5), sum: 2n ** 70n, tags: new Set(["a"]), key: new Uint8Array([1, 2]) };
  const rich = define(state, { schema });
  assert.deepEqual(decodeState(rich, encodeState(rich, state, null)), state);
});

test("a wrong definition is refused at once", () => {
  const wrong: [object, RegExp][] = [
    [{ state: { cents: 0 } }, /needs a function/],
    [{ state: () => [] }, /is an array/],
    [{ state: () => ({ at: new Date() }) }, /only a schema can read back/],
    [{ schema: z.object({ cents: z.literal(1) }) }, /cents does not match the schema/],
    [{ dropped: ["cents"] }, /has the field cents, so remove it/],
    [{ dropped: "plan" }, /has to be a list/],
    [{ handlers: {} }, /at least one handler/],
    [{ handlers: { pay() {} }, inputs: { pai: z.int() } }, /no function pai/],
    [{ idle: "1d" }, /has no option idle/],
  ];
  for (const [settings, message] of wrong) assert.throws(() => define({ cents: 0 }, settings), message);
});
