// The rule for single values: each arrives as it was sent, or its sender learns which field would not.

import assert from "node:assert/strict";
import { describe, type TestContext, test } from "node:test";
import { runInNewContext } from "node:vm";
import * as fc from "fast-check";
import * as v from "valibot";
import { z } from "zod";
import { setLogger } from "../src/log.ts";
import { BadValue, checkSchema, decode, encode, json, type Schema, shapeOf } from "../src/values/index.ts";
import { parse } from "../src/values/parse.ts";

const SEEDED = { seed: 53, numRuns: 300 };

function send(value: unknown, schema?: Schema, what = "the value"): unknown {
  return decode(encode(what, value, schema), schema);
}

function assertRefused(action: () => unknown, path: (string | number)[], message: RegExp): void {
  assert.throws(action, (error) => {
    assert.ok(error instanceof BadValue, String(error));
    assert.deepEqual(error.path, path);
    assert.match(error.message, message);
    return true;
  });
}

function collectWarnings(t: TestContext): string[] {
  const warnings: string[] = [];
  setLogger(({ message }) => warnings.push(message));
  t.after(() => setLogger(undefined));
  return warnings;
}

function nested(levels: number): unknown {
  return JSON.parse("[".repeat(levels) + "]".repeat(levels));
}

class Money {
  readonly cents: number;
  note = "";
  constructor(cents: number) {
    this.cents = cents;
  }
  toJSON(): number {
    return this.cents;
  }
}

/** Values that JSON would change or lose, with what their refusal says. */
const NOT_JSON: [unknown, RegExp][] = [
  [new Date(0), /is an instance of Date, .* z\.date\(\)/],
  [new Date(Number.NaN), /is an invalid Date/],
  [1n, /is a bigint/],
  [new Map(), /is an instance of Map/],
  [new Set(), /is an instance of Set/],
  [Number.NaN, /is NaN/],
  [Number.NEGATIVE_INFINITY, /is -Infinity/],
  [new Money(1), /is an instance of Money, .* toJSON/],
  [new URL("https://example.com"), /is an instance of URL/],
  [new Error("no"), /is an instance of Error/],
  [new (class Rows extends Array {})(), /is an instance of Rows, .* \[\.\.\.value\]/],
  [Object.create({ inherited: 1 }), /is an instance of/],
  [Object("boxed"), /is an instance of String/],
  [/pattern/, /is an instance of RegExp/],
  [Promise.resolve(), /is a promise; await it/],
  [() => {}, /is a function/],
  [Symbol("name"), /is a symbol/],
  [Buffer.from("bytes"), /is an instance of Buffer/],
  [new Float32Array(1), /is an instance of Float32Array/],
  [runInNewContext("new Date(0)"), /is an instance of Date/],
];

describe("without a schema", () => {
  const text = fc.oneof(
    fc.string({ unit: "binary" }),
    fc.constantFrom("__proto__", "toJSON", "\\ud800", ':12345678901234567890"'),
  );
  const number = fc.oneof(fc.double({ noNaN: true, noDefaultInfinity: true }), fc.bigInt().map(Number), fc.integer());
  const { plain } = fc.letrec((tie) => ({
    plain: fc.oneof(
      { maxDepth: 3 },
      fc.oneof(
        text,
        number.map((one) => one + 0),
        fc.constantFrom(null, true, false),
      ),
      fc.array(tie("plain"), { maxLength: 4 }),
      fc.array(fc.tuple(text, tie("plain")), { maxLength: 4 }).map(Object.fromEntries),
    ),
  }));

  test("any plain JSON arrives as it was sent, with or without sorted keys", () => {
    fc.assert(
      fc.property(plain, (value) => {
        assert.deepEqual(send(value), value);
        assert.deepEqual(decode(encode("it", value, undefined, { sortKeys: true }), undefined), value);
      }),
      SEEDED,
    );
  });

  test("anything else is refused with its path, wherever it is", () => {
    const paths = fc.array(fc.oneof(fc.nat(2), text), { maxLength: 4 });
    fc.assert(
      fc.property(fc.constantFrom(...NOT_JSON), paths, ([bad, message], path) => {
        const wrap = (inner: unknown, key: string | number) =>
          typeof key === "number" ? [...Array(key).fill(0), inner] : { fine: 1, [key]: inner };
        assertRefused(() => send(path.reduceRight(wrap, bad)), path, message);
      }),
      SEEDED,
    );
  });

  test("a refusal names the value, the field and what to do", () => {
    const order = { items: [{ "due at": new Date(0) }] };
    assert.throws(() => encode("the input of step ship", order, json()), {
      message:
        'the input of step ship cannot be recorded: items[0]["due at"] is an instance of Date, which only a schema can ' +
        "read back; add one with z.date(), or send its toISOString()",
    });
  });

  test("cycles, deep nesting, broken keys and getters that throw are refused", () => {
    const cycle = { child: {} };
    cycle.child = { parent: cycle };
    const throwing = Object.defineProperty({}, "lazy", { enumerable: true, get: () => assert.fail("not loaded") });
    assertRefused(() => send(cycle), ["child", "parent"], /refers to an object that contains it/);
    assertRefused(() => send(nested(101)), Array(100).fill(0), /more than 100 levels/);
    assertRefused(() => send({ "\ud800": 1 }), ["\ud800"], /surrogate/);
    assertRefused(() => send(throwing), ["lazy"], /getter .* not loaded/);
    assertRefused(() => send({ toJSON: () => 1 }), ["toJSON"], /is a function/);
    assert.deepEqual(send(nested(100)), nested(100));
  });

  test("an object may appear twice, lack a prototype, or come from another realm", () => {
    const shared = { a: 1 };
    assert.deepEqual(send([shared, shared, 1e21]), [shared, shared, 1e21]);
    assert.deepEqual(send(Object.assign(Object.create(null), shared)), shared);
    assert.deepEqual(send(runInNewContext("({ list: [{ a: 1 }] })")), { list: [shared] });
  });

  test("undefined is null on its own and missing as a field, and -0 is 0", () => {
    assert.equal(encode("it", undefined, undefined), "null");
    assert.equal(encode("it", { a: undefined, b: -0 }, undefined), '{"b":0}');
    assert.equal(encode("it", { c: 1, a: undefined, b: -0 }, undefined, { sortKeys: true }), '{"b":0,"c":1}');
  });

  test("symbol keys and named properties of arrays are left out with a warning", (t) => {
    const warnings = collectWarnings(t);
    assert.deepEqual(send({ [Symbol("tag")]: 1, rows: Object.assign([1], { count: 1 }) }), { rows: [1] });
    assert.match(warnings.join("\n"), /rows\.count is left out.*\n.*Symbol\(tag\).* is left out/);
  });
});

describe("numbers", () => {
  test("a large number is written as a float, so that other languages read no other integer", () => {
    assert.equal(
      encode("it", [2 ** 60, 1e21, 2 ** 53 - 1], undefined),
      "[1.152921504606847e+18,1e+21,9007199254740991]",
    );
  });

  test("an integer arrives exactly or not at all, whatever the schema", () => {
    const schemas = [
      undefined,
      z.number(),
      z.coerce.number(),
      z.bigint(),
      z.coerce.bigint(),
      z.coerce.string(),
      z.unknown(),
    ];
    const integers = fc.oneof(
      fc.bigInt(),
      fc.bigInt(-5n, 5n).map((offset) => 2n ** 53n + offset),
      fc.bigInt(-9n, 9n),
    );
    fc.assert(
      fc.property(integers, fc.constantFrom(...schemas), (integer, schema) => {
        const read = () => decode(`{"id": ${integer}}`, schema && z.object({ id: schema })) as { id: number };
        const isNumber = schema === undefined || schema.def.type === "number";
        const fits = schema ? BigInt(Number(integer)) === integer : Number.isSafeInteger(Number(integer));
        if (isNumber && !fits) assertRefused(read, ["id"], /beyond 2\^53|does not match/);
        else assert.equal(BigInt(read().id), integer);
      }),
      SEEDED,
    );
  });

  test("digits in strings and keys stay as they are", () => {
    const payload = '{"a:12345678901234567890":["\\\\","\\",12345678901234567890",12345678901234567890]}';
    const expected = { "a:12345678901234567890": ["\\", '",12345678901234567890', 12345678901234567890n] };
    assert.deepEqual(decode(payload, z.unknown()), expected);
  });

  test("a decimal with more digits than a float is rounded only on request", () => {
    for (const digits of ["12345678901234567.89", "1e999", "-1e-999"]) {
      assertRefused(() => decode(`[${digits}]`, undefined), [0], /a decimal that a number cannot hold/);
      assertRefused(() => decode(digits, z.number()), [], /does not match/);
      assert.equal(decode(digits, z.string()), digits);
    }
    assert.equal(decode("12345678901234567.89", z.coerce.number()), 12345678901234568);
    assert.deepEqual(
      decode("[19.90,0.10000000000000001,1.50000000000000000000,0e999]", undefined),
      [19.9, 0.1, 1.5, 0],
    );
  });
});

describe("with a schema", () => {
  interface Typed {
    zod: z.ZodType;
    valibot: v.GenericSchema;
    values: fc.Arbitrary<unknown>;
  }
  const date = { zod: z.date(), valibot: v.date(), values: fc.date({ noInvalidDate: true }) };
  const leaves = fc.constantFrom<Typed>(
    date,
    {
      zod: z.string(),
      valibot: v.string(),
      values: fc.oneof(
        fc.string(),
        date.values.map((at) => at.toISOString()),
      ),
    },
    { zod: z.number(), valibot: v.number(), values: fc.oneof(fc.integer(), fc.bigInt().map(Number)) },
    { zod: z.bigint(), valibot: v.bigint(), values: fc.oneof(fc.bigInt(), fc.bigInt(-9n, 9n)) },
    { zod: z.instanceof(Uint8Array), valibot: v.instance(Uint8Array), values: fc.uint8Array() },
    { zod: z.set(z.string()), valibot: v.set(v.string()), values: fc.array(fc.string()).map((all) => new Set(all)) },
  );
  const containers = fc.constantFrom<(inner: Typed) => Typed>(
    ({ zod, valibot, values }) => ({
      zod: z.array(zod),
      valibot: v.array(valibot),
      values: fc.array(values, { maxLength: 3 }),
    }),
    ({ zod, valibot, values }) => ({ zod: zod.nullable(), valibot: v.nullable(valibot), values: fc.option(values) }),
    ({ zod, valibot, values }) => ({
      zod: z.object({ at: date.zod, inner: zod }),
      valibot: v.object({ at: date.valibot, inner: valibot }),
      values: fc.record({ at: date.values, inner: values }, { noNullPrototype: true }),
    }),
    ({ zod, valibot, values }) => ({
      zod: z.map(z.number(), zod),
      valibot: v.map(v.number(), valibot),
      values: fc.array(fc.tuple(fc.nat(), values), { maxLength: 3 }).map((pairs) => new Map(pairs)),
    }),
  );

  test("values of random types arrive as they were sent, with Zod and with Valibot", () => {
    const cases = fc.tuple(leaves, fc.array(containers, { maxLength: 3 })).chain(([leaf, wrappers]) => {
      const typed = wrappers.reduce((inner, wrap) => wrap(inner), leaf);
      return fc.tuple(fc.constant(typed), typed.values);
    });
    fc.assert(
      fc.property(cases, ([{ zod, valibot }, value]) => {
        assert.deepEqual(send(value, zod), value);
        assert.deepEqual(send(value, valibot), value);
      }),
      SEEDED,
    );
  });

  test("the payload is plain JSON", () => {
    const value = [new Date(0), 2n ** 64n, new Map([["a", 1]]), new Set([1]), Buffer.from("hi")];
    const schema = z.tuple([
      z.date(),
      z.bigint(),
      z.map(z.string(), z.number()),
      z.set(z.number()),
      z.instanceof(Buffer),
    ]);
    assert.equal(encode("it", value, schema), '["1970-01-01T00:00:00.000Z",18446744073709551616,[["a",1]],[1],"aGk="]');
    assert.deepEqual(send(value, schema), value);
  });

  test("a time is read with any offset, but not without one", () => {
    assert.deepEqual(decode('"2027-03-27T09:00:00+01:00[Europe/Berlin]"', z.date()), new Date("2027-03-27T08:00:00Z"));
    assertRefused(() => decode('"2027-03-27T09:00:00"', z.date()), [], /expected date/);
  });

  test("members of a union and items of a set arrive too", () => {
    const events = z.array(z.union([z.object({ at: z.date() }), z.object({ id: z.bigint() })]));
    assert.deepEqual(send([{ id: 1n }, { at: new Date(0) }], events), [{ id: 1n }, { at: new Date(0) }]);
    assert.deepEqual(send(new Set([new Date(0)]), z.set(z.coerce.date())), new Set([new Date(0)]));
  });

  test("a value that the schema does not read back as it was is refused", () => {
    const toCents = z.object({ price: z.number().transform((euros) => euros * 100) });
    assertRefused(() => send({ price: 500 }, toCents), ["price"], /price is changed by its schema/);
    assertRefused(
      () => send([new Date(0)], z.array(z.unknown())),
      [0],
      /Date, but its schema reads it back as a string/,
    );
    assertRefused(() => send(new Date(0), z.union([z.string(), z.date()])), [], /reads it back as a string/);
    assertRefused(() => send({ at: null }, z.object({ at: z.coerce.date() })), ["at"], /is null, but .* Date/);
    assertRefused(
      () =>
        send(
          [1, 2],
          z.array(z.number()).transform((all) => all.slice(1)),
        ),
      [],
      /is changed/,
    );
    assertRefused(() => send({ n: "1" }, v.object({ n: v.number() })), ["n"], /n does not match the schema/);
    assert.equal(send("ada", z.string().trim().toLowerCase()), "ada");
  });

  test("a mismatch names the wrong field, and not the dates beside it", () => {
    const read = () => decode('{"at":"2027-01-01T00:00:00Z","n":"1"}', z.object({ at: z.date(), n: z.number() }));
    assertRefused(read, ["n"], /^n does not match the schema \([^)]*\)$/);
  });

  test("an instance arrives if the schema creates it from its toJSON", (t) => {
    const warnings = collectWarnings(t);
    const money = z.number().transform((cents) => new Money(cents));
    assert.deepEqual(send(new Money(5), money), new Money(5));
    assert.deepEqual(warnings.slice(), []);
    send(Object.assign(new Money(5), { note: "a gift" }), money);
    assert.match(warnings.join(), /note arrives with another value/);
    assertRefused(() => send(new Money(5), z.number()), [], /instance of Money, but .* a number/);
    assertRefused(
      () =>
        send(
          new Money(5),
          money.transform(({ cents }) => new Money(cents + 1)),
        ),
      [],
      /is changed/,
    );
  });

  test("a field that the schema strips is named once", (t) => {
    const warnings = collectWarnings(t);
    const people = z.array(z.object({ name: z.string() }));
    for (const age of [1, 2])
      send(
        [
          { name: "Ada", age },
          { name: "Bo", age },
        ],
        people,
        "the guests",
      );
    assert.deepEqual(warnings, [
      "the guests: [0].age is not stored, because the schema does not have it; to store it, set HOLDFAST_STORE_ALL_FIELDS=1",
    ]);
  });

  test("a default fills a missing field, and one that varies is named", (t) => {
    const warnings = collectWarnings(t);
    const schema = z.object({ tags: z.array(z.string()).default([]), id: z.number().default(Math.random) });
    assert.deepEqual(send({ id: 1 }, schema), { tags: [], id: 1 });
    send({}, schema, "the order");
    assert.equal(warnings.length, 1);
    assert.match(warnings.join(), /^the order: id has a default that differs each time/);
  });

  test("undefined arrives as undefined, unless the schema keeps null", () => {
    assert.equal(send(undefined, z.string().optional()), undefined);
    assert.equal(send(undefined, z.coerce.date().optional()), undefined);
    assert.equal(send(undefined, z.string().default("you")), "you");
    assert.equal(send(null, z.string().nullish()), null);
    assertRefused(() => send(null, z.string().optional()), [], /is null, but .* undefined/);
    assertRefused(() => send(undefined, z.string()), [], /does not match/);
  });

  test("an async schema is a mistake in the code, and a transform that throws is one in the value", () => {
    const waiting = z.string().refine(async () => true);
    assertRefused(() => send("a", waiting), [], /its schema is async/);
    assert.throws(() => decode('"a"', waiting), { name: "TypeError", message: /its schema is async/ });
    assert.throws(() => checkSchema("signal s", v.objectAsync({})), /schema of signal s is async/);
    assert.throws(() => checkSchema("signal s", { type: "string" } as never), /no Standard Schema/);
    assertRefused(() => decode('"a"', z.string().transform(BigInt)), [], /makes its schema throw/);
    assertRefused(() => decode("{", undefined), [], /is not JSON/);
  });
});

describe("shapes", () => {
  test("a shape has types, required fields and items", () => {
    const schema = z.object({
      id: z.int(),
      at: z.date(),
      tags: z.array(z.string()).nullable(),
      n: z.number().default(1),
    });
    assert.deepEqual(shapeOf(schema), {
      type: ["object"],
      required: ["id", "at", "tags"],
      properties: {
        id: { type: ["integer"] },
        at: {},
        tags: { type: ["array", "null"], items: { type: ["string"] } },
        n: { type: ["number"] },
      },
    });
  });

  test("a shape never refuses what its schema reads", () => {
    assert.deepEqual(shapeOf(z.string().optional()), { type: ["string", "null"] });
    assert.deepEqual(shapeOf(z.tuple([z.string()], z.number())), { type: ["array"] });
    assert.deepEqual(shapeOf(z.union([z.object({ a: z.string() }), z.object({ b: z.string() })])), {
      type: ["object"],
    });
    for (const schema of [
      z.coerce.number(),
      z.string().catch(""),
      z.union([z.number(), z.bigint()]),
      v.string(),
      json(),
    ]) {
      assert.deepEqual(shapeOf(schema), {});
    }
  });
});

test("a long number is found at any position, and in any notation", () => {
  const long = [
    "9007199254740993",
    "-9007199254740993",
    "123456789.123456789",
    "1e400",
    "1.5E+400",
    "1e-400",
    "1e1000",
  ];
  for (const literal of [...long, `0.${"0".repeat(400)}1`]) {
    const texts = [literal, `{"a":${literal}}`, `[${literal},1]`, `[${literal}\n]`];
    for (let spaces = 0; spaces < 20; spaces++) texts.push(`[${" ".repeat(spaces)}${literal}]`);
    for (const text of texts) assert.equal(parse(text).longNumbers.length, 1, text);
  }
});
