// Reads the public names of the package, with their TSDoc, from its type declarations.

import { readFileSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import { parse } from "@babel/parser";
import type { Node, Statement } from "@babel/types";

/** One overload of a function, or the whole declaration of something else. */
export interface Form {
  signature: string;
  /** The TSDoc without the marks of the comment. It is empty if there is none. */
  doc: string;
}

export interface Member {
  name: string;
  isMethod: boolean;
  forms: Form[];
}

export interface Declaration {
  name: string;
  kind: "function" | "constant" | "type";
  /** The source file, relative to src/ and without its ending. */
  file: string;
  forms: Form[];
  members: Member[];
}

/** Returns what a declaration file exports, in the order of the files that declare it. */
export function exportsOf(file: string, root = dirname(file)): Declaration[] {
  const text = readFileSync(file, "utf8");
  const { body } = parse(text, { sourceType: "module", plugins: [["typescript", { dts: true }]] }).program;
  const found: Declaration[] = [];
  for (const statement of body) {
    if (statement.type !== "ExportNamedDeclaration" && statement.type !== "ExportAllDeclaration") continue;
    if (statement.source) {
      const all = exportsOf(join(dirname(file), statement.source.value.replace(/\.ts$/, ".d.ts")), root);
      const names = "specifiers" in statement && statement.specifiers.map(({ exported }) => sourceOf(exported, text));
      found.push(...all.filter(({ name }) => !names || names.includes(name)));
    } else if ("declaration" in statement && statement.declaration) {
      const declaration = read(statement.declaration, docOf(statement), text);
      const earlier = found.find(({ name }) => name === declaration.name);
      if (earlier) earlier.forms.push(...declaration.forms);
      else found.push({ ...declaration, file: relative(root, file).replace(/\.d\.ts$/, "") });
    }
  }
  return found;
}

function read(node: Statement, doc: string, text: string): Omit<Declaration, "file"> {
  const whole = [{ signature: sourceOf(node, text), doc }];
  switch (node.type) {
    case "ClassDeclaration":
    case "TSInterfaceDeclaration": {
      const forms = [{ signature: sourceOf({ ...node, end: node.body.start }, text), doc }];
      return { name: node.id?.name ?? "", kind: "type", forms, members: membersOf(node.body.body, text) };
    }
    case "TSDeclareFunction":
      return { name: node.id?.name ?? "", kind: "function", forms: whole, members: [] };
    case "TSTypeAliasDeclaration":
      return { name: node.id.name, kind: "type", forms: whole, members: [] };
    case "VariableDeclaration":
      return {
        name: /^const (\w+)/.exec(whole[0]?.signature ?? "")?.[1] ?? "",
        kind: "constant",
        forms: whole,
        members: [],
      };
    default:
      throw new Error(`the reference has no format for ${node.type}`);
  }
}

function membersOf(nodes: Node[], text: string): Member[] {
  const members = new Map<string, Member>();
  for (const node of nodes) {
    const signature = sourceOf(node, text);
    if (!("key" in node) || /^(#|private |protected )/.test(signature)) continue;
    const key = sourceOf(node.key, text);
    // Other computed keys are marks for the type checker.
    const isComputed = "computed" in node && node.computed;
    if (isComputed && !key.startsWith("Symbol.")) continue;
    const name = isComputed ? `[${key}]` : key;
    const isGetter = "kind" in node && node.kind === "get";
    const isMethod = (node.type === "TSMethodSignature" || node.type === "TSDeclareMethod") && !isGetter;
    const member = members.get(name) ?? { name, isMethod, forms: [] };
    member.forms.push({ signature, doc: docOf(node) });
    members.set(name, member);
  }
  return [...members.values()];
}

function sourceOf({ start, end }: Pick<Node, "start" | "end">, text: string): string {
  const source = text.slice(start ?? 0, end ?? 0).replace(/^declare /, "");
  return source.replaceAll("    ", "  ").trim().replace(/;$/, "");
}

function docOf({ leadingComments }: Node): string {
  const comment = leadingComments?.at(-1)?.value ?? "";
  return comment.startsWith("*") ? comment.replace(/^[ \t]*\* ?/gm, "").trim() : "";
}
