// Lets the type checker say which uses of released declarations do not fit today's.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { appendFileSync, cpSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, relative } from "node:path";
import type { Interface } from "./interface.ts";
import { HELPERS, SAMPLES } from "./uses.ts";

const PACKAGE = join(import.meta.dirname, "../..");

/** Returns the facts whose uses do not compile, each with an error. */
export function refusedFacts(released: Interface, today: Interface): Map<string, string> {
  const uses = released.facts.flatMap(({ use, ...fact }) =>
    use ? [...new Set(SAMPLES.map(use))].map((code) => ({ ...fact, code })) : [],
  );
  const libraries = [...new Set(released.declarations.flatMap(({ module }) => module.importsOfLibraries()))];
  const refused = compile(uses, today, libraries);
  const inferred = [...refused.keys()].filter((use) => use.isInferred);
  if (inferred.length > 0) for (const use of compile(inferred, released, libraries).keys()) refused.delete(use);
  return new Map([...refused].map(([{ text }, error]) => [text, error]));
}

/** Returns the uses that have an error with these declarations. */
function compile<T extends { code: string }>(uses: T[], declared: Interface, imports: string[]): Map<T, string> {
  const folder = mkdtempSync(join(tmpdir(), "holdfast-uses-"));
  try {
    const lines = [...uses.map(({ code }) => `{ ${code} }`), ...importAll(declared, folder), ...imports, HELPERS];
    const refused = new Map<T, string>();
    for (const error of errorsOf(lines.join("\n"), folder, declared)) {
      // After an error of syntax, whose codes begin with TS1, no types are checked. TS1360 is that of `satisfies`.
      const [, line, message] = /^uses\.mts\((\d+),\d+\): error (TS(?:1360|[2-9]|\d{5}).*)/.exec(error) ?? [];
      const use = uses[Number(line) - 1];
      assert.ok(use && message, error);
      refused.set(use, message);
    }
    return refused;
  } finally {
    rmSync(folder, { recursive: true });
  }
}

/** Copies the declarations, and returns their imports. The copy also exports the types that the package only uses. */
function importAll({ types, declarations }: Interface, folder: string): string[] {
  cpSync(types, join(folder, "types"), { recursive: true });
  return declarations.map(({ name, module }) => {
    const file = join("types", relative(types, module.file));
    appendFileSync(join(folder, file), `\nexport { ${name} as $${name} };`);
    return `import { $${name} as ${name} } from "./${file.replace(/\.d\.ts$/, ".js")}";`;
  });
}

function errorsOf(code: string, folder: string, { globals }: Interface): string[] {
  const compilerOptions = { ...globals, noUnusedLocals: false, noUnusedParameters: false, verbatimModuleSyntax: false };
  const project = { extends: join(PACKAGE, "tsconfig.json"), compilerOptions, include: ["uses.mts"] };
  writeFileSync(join(folder, "tsconfig.json"), JSON.stringify(project));
  writeFileSync(join(folder, "uses.mts"), code);
  symlinkSync(join(PACKAGE, "node_modules"), join(folder, "node_modules"));
  const tsc = spawnSync(join(PACKAGE, "node_modules/.bin/tsc"), ["--pretty", "false"], {
    cwd: folder,
    encoding: "utf8",
  });
  assert.ifError(tsc.error);
  const errors = tsc.stdout.match(/^\S.*/gm) ?? [];
  assert.equal(tsc.status === 0, errors.length === 0, tsc.stdout + tsc.stderr);
  return errors;
}
