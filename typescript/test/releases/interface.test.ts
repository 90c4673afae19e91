// The package keeps the exported names, the options and the types of the last release.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { brokenFacts, type Interface, interfaceOf } from "./interface.ts";
import { assertKeepsTypes } from "./released.ts";

const PACKAGE = join(import.meta.dirname, "../..");
const folder = mkdtempSync(join(tmpdir(), "holdfast-interface-"));
after(() => rmSync(folder, { recursive: true }));

test("the names, options and types of the last release have only the listed breaks", () => {
  const options = ["--project", "tsconfig.build.json", "--outDir", folder];
  execFileSync(join(PACKAGE, "node_modules/.bin/tsc"), options, { cwd: PACKAGE, encoding: "utf8" });
  assertKeepsTypes(folder);
});

const INDEX = 'export { Run, start, call } from "./run.ts";';
const RUN = `
  type Duration = number | string;
  interface StartOptions { timeout?: Duration; priority?: number }
  export declare class Run extends Error { id: string; result(wait?: boolean): string }
  export declare function start(id: string | number, options?: StartOptions): Run;
  interface Step<In, Out = void> { code: (input: In) => Out }
  export declare function call<In, Out>(step: Step<In, Out>, input: In, how?: { limit?: string; key?: string }): Out;
`;

function sampleWith(part: string, replacement: string): Interface {
  assert.ok((INDEX + RUN).includes(part));
  const types = mkdtempSync(join(folder, "sample-"));
  for (const [name, text] of Object.entries({ index: INDEX, run: RUN, testing: "" })) {
    writeFileSync(join(types, `${name}.d.ts`), text.replace(part, replacement));
  }
  return { ...interfaceOf(types), globals: { lib: ["ES5"], types: [] } };
}

const brokenBy = (part: string, replacement: string) => [
  ...brokenFacts(sampleWith("", ""), sampleWith(part, replacement)).keys(),
];

test("types may accept more, results may have more, and options may move into a base", () => {
  assert.deepEqual(brokenBy("number | string", "string | number | Date"), []);
  assert.deepEqual(brokenBy("priority?: number", "priority?: number | string; at?: Date"), []);
  assert.deepEqual(brokenBy("wait?: boolean", "waits?: boolean | number, signal?: AbortSignal"), []);
  assert.deepEqual(brokenBy("id: string;", "id: string; generation: number;"), []);
  const moved = "Base { timeout?: Duration } interface StartOptions extends Base {";
  assert.deepEqual(brokenBy("StartOptions { timeout?: Duration;", moved), []);
});

test("types may be written in another way, and get further type parameters with defaults", () => {
  assert.deepEqual(brokenBy("Out = void> { code: (input: In)", "Out = void, Given = In> { code: (input: Given)"), []);
  const wider = "<A, Out, Given = A>(step: Step<A, Out>, input: A | NoInfer<Given>";
  assert.deepEqual(brokenBy("<In, Out>(step: Step<In, Out>, input: In", wider), []);
});

test("a name, an option or a type that is lost or narrowed is found", () => {
  const changes = [
    ["Run, start", "Run", "holdfast exports start"],
    ["Run, start", "type Run, start", "holdfast exports the value Run"],
    ["number | string", "number", "Duration may be string"],
    ["priority?: number", "", "StartOptions.priority may be number"],
    ["priority?:", "priority:", "StartOptions works without priority"],
    ["string | number", "string", "start(number): Run"],
    ["wait?:", "wait:", "Run.result(): string"],
    ["): string", "): string | null", "Run.result(boolean): string"],
    ["id: string;", "id?: string;", "Run has id: string;"],
    ["id: string;", "readonly id: string;", "Run has id: string;"],
    ["): string", "): any", "Run.result(): string"],
    ["result(", "result(): number; result(", "Run.result(): string"],
    ["Out = void", "Out = string", "Step has the type parameters <In, Out = void>"],
    ["call<In, Out>", "call<Out, In>", "call<In, Out>(Step<In, Out>, In): Out"],
    ["call<In, Out>", "call<In extends object, Out>", "call<In, Out>(Step<In, Out>, In): Out"],
    ["step: Step<In, Out>", "step: Step<In, NoInfer<Out>>", "call<In, Out>(Step<In, Out>, In): Out"],
    ["; key?: string", "", "call names the field key"],
    [" extends Error", "", "Run extends Error"],
  ] as const;
  for (const [part, replacement, fact] of changes) {
    assert.ok(brokenBy(part, replacement).includes(fact), fact);
  }
  assert.deepEqual(brokenBy("priority?: number", "priority?: number; at: Date"), ["StartOptions needs at"]);
});

test("a type may omit a new option of its base, but no released one", () => {
  const omitting = (keys: string) =>
    sampleWith("StartOptions): Run;", `FewOptions): Run; interface FewOptions extends Omit<StartOptions, ${keys}> {}`);
  assert.deepEqual(brokenFacts(omitting('"timeout"'), omitting('"timeout" | "at"')), new Map());
  assert.match(
    [...brokenFacts(omitting('"timeout"'), omitting('"timeout" | "priority"')).keys()].join(),
    /FewOptions extends/,
  );
});
