// Follows names through the imports and exports of type declarations.

import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { parse } from "@babel/parser";
import type { Node, Statement } from "@babel/types";

/** All declarations of one name: the overloads of a function, or a type and a constant. */
export interface Declared {
  name: string;
  module: Module;
  nodes: Node[];
}

export interface Exported {
  name: string;
  isTypeOnly: boolean;
}

export class Module {
  static readonly #byFile = new Map<string, Module>();
  readonly file: string;
  readonly #text: string;
  readonly #statements: Statement[];

  static of(file: string): Module {
    const module = Module.#byFile.get(file) ?? new Module(file);
    Module.#byFile.set(file, module);
    return module;
  }

  private constructor(file: string) {
    this.file = file;
    this.#text = readFileSync(file, "utf8");
    const { program } = parse(this.#text, { sourceType: "module", plugins: [["typescript", { dts: true }]] });
    this.#statements = program.body;
  }

  /** The source of a node on one line, without its comments. */
  source(node: Node | null | undefined): string {
    const text = this.#text.slice(node?.start ?? 0, node?.end ?? 0);
    return text.replace(/\/\*\*.*?\*\//gs, "").replace(/\s+/g, " ");
  }

  exports(): Exported[] {
    return this.#statements.flatMap((statement) => {
      const isTypeOnly = isType(statement);
      if (statement.type === "ExportAllDeclaration") {
        const all = this.#imported(statement.source.value)?.exports() ?? [];
        return isTypeOnly ? all.map(({ name }) => ({ name, isTypeOnly })) : all;
      }
      if (statement.type !== "ExportNamedDeclaration") return [];
      if (statement.declaration) return { name: nameOf(statement.declaration), isTypeOnly: false };
      return statement.specifiers.map((one) => ({
        name: this.source(one.exported),
        isTypeOnly: isTypeOnly || isType(one),
      }));
    });
  }

  /** One statement for each name that the module imports from another package. */
  importsOfLibraries(): string[] {
    return this.#statements.flatMap((statement) => {
      if (statement.type !== "ImportDeclaration" || statement.source.value.startsWith(".")) return [];
      const names = statement.specifiers.map((one) => this.source(one).replace(/^type /, ""));
      return names.map((name) => `import type { ${name} } from "${statement.source.value}";`);
    });
  }

  /** Returns nothing for a name that the package does not declare, such as `Promise`. */
  find(name: string): Declared | undefined {
    const declarations = this.#statements.map((one) => ("declaration" in one && one.declaration) || one);
    const nodes = declarations.filter((node) => nameOf(node) === name);
    if (nodes.length > 0) return { name, module: this, nodes };
    for (const statement of this.#statements) {
      const other = "source" in statement && statement.source && this.#imported(statement.source.value);
      if (!other) continue;
      if (!("specifiers" in statement)) {
        if (other.exports().some((one) => one.name === name)) return other.find(name);
        continue;
      }
      for (const one of statement.specifiers ?? []) {
        if (one.type === "ImportSpecifier" && one.local.name === name) return other.find(this.source(one.imported));
        if (one.type === "ExportSpecifier" && this.source(one.exported) === name)
          return other.find(this.source(one.local));
      }
    }
    return undefined;
  }

  #imported(path: string): Module | undefined {
    return path.startsWith(".") ? Module.of(join(dirname(this.file), path.replace(/\.ts$/, ".d.ts"))) : undefined;
  }
}

function isType(node: Node): boolean {
  return "exportKind" in node && node.exportKind === "type";
}

function nameOf(node: Node): string {
  const named = node.type === "VariableDeclaration" ? node.declarations[0] : node;
  return named && "id" in named && named.id?.type === "Identifier" ? named.id.name : "";
}
