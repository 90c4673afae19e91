// Everything public has TSDoc, its examples compile, and the manual has the same descriptions.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { type Declaration, exportsOf } from "../tools/declarations.ts";
import { parseDoc, renderReference } from "../tools/reference.ts";

const root = join(import.meta.dirname, "..");
// Here the examples find the packages that they import.
mkdirSync(join(root, "dist"), { recursive: true });
const folder = mkdtempSync(join(root, "dist/reference-"));
after(() => rmSync(folder, { recursive: true }));

function tsc(...options: string[]): void {
  const { status, stdout } = spawnSync(join(root, "node_modules/.bin/tsc"), options, { cwd: root, encoding: "utf8" });
  assert.equal(status, 0, stdout);
}

tsc("--project", "tsconfig.build.json", "--outDir", join(folder, "types"));
const modules = {
  holdfast: exportsOf(join(folder, "types/index.d.ts")),
  "holdfast/testing": exportsOf(join(folder, "types/testing.d.ts")),
  "holdfast/ai": exportsOf(join(folder, "types/ai.d.ts")),
};
const declarations = Object.values(modules).flat();

function docsOf({ name, forms, members }: Declaration): { name: string; doc: string }[] {
  const ofMembers = members.flatMap((member) =>
    member.forms.map(({ doc }) => ({ name: `${name}.${member.name}`, doc })),
  );
  return [...forms.map(({ doc }) => ({ name, doc })), ...ofMembers];
}

test("every public name, method and property has a description", () => {
  const docs = declarations.flatMap(docsOf);
  assert.ok(docs.length > 300);
  const without = docs.filter(({ name, doc }) => !(name.endsWith(".constructor") ? doc : parseDoc(doc).text));
  assert.deepEqual(
    without.map(({ name }) => name),
    [],
  );
});

test("every example in the TSDoc compiles", () => {
  const examples = declarations.flatMap(docsOf).flatMap(({ name, doc }) => {
    const codes = [...doc.matchAll(/```ts\n(.*?)```/gs)];
    return codes.map(([, code = ""]) => ({ name, code }));
  });
  assert.ok(examples.length > 20);
  for (const [position, { name, code }] of examples.entries()) {
    const isOwn = (word: string) =>
      new RegExp(`(const|let|function|interface|type) ${word}\\b|import .*\\b${word}\\b`).test(code);
    const imports = Object.entries(modules).map(([module, all]) => {
      return `import { ${all.map((one) => one.name).filter((word) => !isOwn(word))} } from "${module}";`;
    });
    writeFileSync(join(folder, `${position}-${name}.ts`), `${imports.join("\n")}\n${code}`);
  }
  const paths = { holdfast: ["./types/index.d.ts"], "holdfast/*": ["./types/*.d.ts"] };
  const compilerOptions = { paths, noUnusedLocals: false, noUnusedParameters: false, verbatimModuleSyntax: false };
  const config = { extends: join(root, "tsconfig.json"), compilerOptions, include: ["*.ts"] };
  writeFileSync(join(folder, "tsconfig.json"), JSON.stringify(config));
  tsc("--project", folder);
});

test("the reference in the manual is written from the TSDoc", () => {
  const page = join(root, "../docs/reference/typescript.md");
  const written = renderReference(declarations);
  if (process.env.UPDATE) writeFileSync(page, written);
  assert.ok(readFileSync(page, "utf8") === written, "run UPDATE=1 make test-typescript ONLY=reference");
});

test("each method of Python exists in TypeScript, or the parity page says what takes its place", () => {
  const python = readFileSync(join(root, "../docs/reference/python.md"), "utf8");
  const [, differences = ""] = readFileSync(join(root, "../docs/internals/sdk-parity.md"), "utf8").split(
    "## TypeScript",
  );
  const classes: Record<string, string[]> = {
    Cluster: ["TestCluster"],
    Cx: ["Cx", "HandlerCx"],
    Run: ["Run", "Changes"],
    Entity: ["EntityRun", "Run"],
    Batch: ["Batch", "Changes"],
  };
  const methods = [...python.matchAll(/^#### `(\w+)\.(\w+)`$/gm)];
  assert.ok(methods.length > 100);
  const missing = methods.filter(([, owner = "", method = ""]) => {
    const name = method.replace(/_(\w)/g, (_, letter: string) => letter.toUpperCase());
    const owners = declarations.filter((one) => (classes[owner] ?? [owner]).includes(one.name));
    const exists = owners.some(({ members }) => members.some((member) => member.name === name));
    return !exists && !differences.includes(`\`${owner}.${method}\``);
  });
  assert.deepEqual(
    missing.map(([heading]) => heading),
    [],
  );
});
