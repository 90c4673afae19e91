// Workflows in TypeScript, Python and Rust call each other's steps and children on a real node.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { ChildFailed, Fail, StepFailed, step, workflow } from "holdfast";
import { z } from "zod";
import { type Owner, TestNode, until } from "./support/cluster.ts";
import { startPython } from "./support/python.ts";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const EXAMPLES =
  process.env.HOLDFAST_EXAMPLES ?? resolve(ROOT, process.env.CARGO_TARGET_DIR ?? "target", "debug/examples");
const WAITING = { timeout: "60s" } as const;
const LANGUAGES = ["Python", "Rust"] as const;

const Entry = z.object({
  id: z.bigint(),
  at: z.date(),
  amount: z.string(),
  rate: z.number(),
  note: z.string().nullable(),
  seen: z.array(z.string()),
});
const entries = { input: Entry, output: Entry };
const entry: z.infer<typeof Entry> = {
  id: 2n ** 63n + 1n,
  at: new Date("2027-03-27T09:00:00.123Z"),
  amount: "12345678901234567.80",
  rate: 2 ** 60,
  note: null,
  seen: ["😀"],
};

const book = step("book-in-typescript", entries, (entry) => {
  if (entry.amount.startsWith("-")) throw new Fail("NEGATIVE", "refused in TypeScript");
  return { ...entry, id: entry.id + 1n, seen: [...entry.seen, "TypeScript"] };
});

const booking = workflow("booking-in-typescript", entries, async (cx, entry) => {
  if (entry.note === "closed") throw new Fail("CLOSED", "the books are closed");
  return await cx.step(book, entry);
});

const bookIn = (language: string) => step(`book-in-${language}`, { ...entries, queue: language });
const bookingIn = (language: string) => workflow(`booking-in-${language}`, entries);

const tour = workflow("tour", { input: z.tuple([z.string(), Entry]), output: Entry }, async (cx, [language, entry]) => {
  return await cx.child(bookingIn(language), await cx.step(bookIn(language), entry));
});

const failures = workflow("failures", async (cx, language: string) => {
  const negative = { ...entry, amount: "-1" };
  const ofStep = await cx.step(bookIn(language), negative).catch((error) => error);
  const ofChild = await cx.child(bookingIn(language), negative).catch((error) => error);
  return [
    ofStep instanceof StepFailed && `${ofStep.code} ${ofStep.message}`,
    ofChild instanceof ChildFailed && ofChild.code,
  ];
});

const Bundle = z.object({
  tags: z.set(z.string()),
  counts: z.map(z.string(), z.bigint()),
  data: z.instanceof(Uint8Array),
});
const pack = step("pack-in-python", { input: z.instanceof(Uint8Array), output: Bundle, queue: "python" });
const packing = workflow("packing", { output: Bundle }, async (cx) => await cx.step(pack, Uint8Array.of(0, 1, 255)));

function startRust(owner: Owner, env: NodeJS.ProcessEnv): void {
  const program = resolve(EXAMPLES, "languages");
  assert.ok(existsSync(program), `${program} is missing; run cargo build --example languages`);
  const child = spawn(program, { env: { ...process.env, ...env }, stdio: ["ignore", "ignore", "inherit"] });
  const ended = once(child, "exit");
  owner.after(async () => child.kill("SIGKILL") && (await ended));
}

test("values and failures cross the languages", async (t) => {
  const node = await TestNode.start(t);
  const { client } = node;
  startPython(t, new URL("languages/ledger.py", import.meta.url), node.env);
  startRust(t, node.env);
  await node.serve({ queue: "typescript", workflows: [booking, tour, failures, packing], steps: [book] });
  await until(async () => {
    const workers = await node.command(["worker", "list"]);
    return workers.includes("python") && workers.includes("rust");
  });

  for (const language of LANGUAGES) {
    const name = language.toLowerCase();
    const tourFrom = workflow(`tour-from-${name}`, entries);

    await t.test(`TypeScript calls a step and a child in ${language}`, async () => {
      const run = await client.start(tour, `to-${name}`, [name, entry]);
      // Only Python has types for times and decimals, with which it can compute.
      const computed = language === "Python" && {
        at: new Date("2027-03-29T09:00:00.123Z"),
        amount: "12345678901234569.80",
      };
      const expected = { ...entry, ...computed, id: entry.id + 2n, seen: ["😀", language, language] };
      assert.deepEqual(await run.result(WAITING), expected);
    });

    await t.test(`${language} calls a step and a child in TypeScript`, async () => {
      const run = await client.start(tourFrom, `from-${name}`, entry);
      const expected = { ...entry, id: entry.id + 2n, seen: ["😀", "TypeScript", "TypeScript"] };
      assert.deepEqual(await run.result(WAITING), expected);
    });

    await t.test(`TypeScript catches the failures of ${language}`, async () => {
      const run = await client.start(failures, `failures-of-${name}`, name);
      assert.deepEqual(await run.result(WAITING), [`NEGATIVE book-in-${name}: refused in ${language}`, "NEGATIVE"]);
    });

    await t.test(`${language} gets the failures of TypeScript`, async () => {
      const ofStep = await client.start(tourFrom, `negative-${name}`, { ...entry, amount: "-1" });
      const ofChild = await client.start(tourFrom, `closed-${name}`, { ...entry, note: "closed" });
      await assert.rejects(ofStep.result(WAITING), { code: "NEGATIVE", message: /refused in TypeScript/ });
      await assert.rejects(ofChild.result(WAITING), { code: "CLOSED", message: /the books are closed/ });
    });
  }

  await t.test("sets, dictionaries and bytes of Python arrive as Set, Map and Uint8Array", async () => {
    const run = await client.start(packing, "packing");
    const expected = { tags: new Set("ab"), counts: new Map([["large", 2n ** 64n]]), data: Uint8Array.of(255, 1, 0) };
    assert.deepEqual(await run.result(WAITING), expected);
  });
});
