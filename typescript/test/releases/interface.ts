// Describes the type declarations of the package as facts, each of which says what a program may rely on.
//
// Facts about calls, options, properties and unions have a use, which has to compile with later declarations. The others,
// such as exported names and generic aliases, have to keep their text.

import { existsSync } from "node:fs";
import { join } from "node:path";
import { type ClassDeclaration, type Node, type TSInterfaceDeclaration, traverseFast } from "@babel/types";
import { refusedFacts } from "./compile.ts";
import { type Declared, Module } from "./modules.ts";
import {
  type Call,
  inBase,
  inType,
  type Use,
  useOfAlternative,
  useOfOption,
  useOfProperty,
  useOfTypeParameters,
  usesOfCall,
} from "./uses.ts";

const ENTRIES = { holdfast: "index.d.ts", "holdfast/testing": "testing.d.ts", "holdfast/ai": "ai.d.ts" };
/** Programs create values of these types, which may therefore accept more. Results may get new fields instead. */
const CREATED = /(Options|Settings)$|^(Agent|Codec|EntityDefinition|Limit|RetryPolicy|RunFilter|Schemas?|WorkerCode)$/;
const NEEDS = " needs ";

interface Fact {
  text: string;
  use?: Use;
  /** Not every sample can be inferred, so such a use counts only if it compiles with the release itself. */
  isInferred?: boolean;
}

export interface Interface {
  /** The folder of the declarations. */
  types: string;
  /** Also those that are not exported, but that exported ones use. */
  declarations: Declared[];
  facts: Fact[];
  /** What the declarations need of `compilerOptions`, if that is less than the package needs. */
  globals?: { lib: string[]; types: string[] };
}

export function interfaceOf(types: string): Interface {
  const facts: Fact[] = [];
  const reached = new Map<Node | undefined, Declared>();
  for (const [entry, file] of Object.entries(ENTRIES)) {
    if (!existsSync(join(types, file))) continue; // earlier releases have fewer entries
    const module = Module.of(join(types, file));
    for (const { name, isTypeOnly } of module.exports()) {
      const declared = module.find(name);
      if (!declared) throw new Error(`the declaration of ${name} was not found`);
      const isValue = !isTypeOnly && declared.nodes.some(({ type }) => !/Interface|TypeAlias/.test(type));
      facts.push({ text: `${entry} exports ${name}` });
      if (isValue) facts.push({ text: `${entry} exports the value ${name}` });
      reached.set(declared.nodes[0], declared);
    }
  }
  // The loop also visits what it adds.
  for (const declared of reached.values()) {
    facts.push(...factsOf(declared));
    for (const used of usedBy(declared)) reached.set(used.nodes[0], used);
  }
  return { types, declarations: [...reached.values()], facts };
}

/** Returns what programs of a release rely on and is gone, and options that they now have to pass, with the reasons. */
export function brokenFacts(released: Interface, today: Interface): Map<string, string> {
  const known = new Set(released.facts.map(({ text }) => text));
  const kept = new Set(today.facts.map(({ text }) => withoutNewOmissions(text, known)));
  const broken = refusedFacts(released, today);
  for (const { text, use } of released.facts) {
    if (!use && !kept.has(text) && !text.includes(NEEDS)) broken.set(text, "no longer true");
  }
  for (const text of kept) {
    if (!known.has(text) && known.has(`${text.split(NEEDS)[0]} exists`)) broken.set(text, "new");
  }
  return broken;
}

/** A type loses nothing if it omits an option that the release did not have. */
function withoutNewOmissions(fact: string, released: Set<string>): string {
  const [, base] = / extends Omit<(\w+(?:Options|Settings))\b/.exec(fact) ?? [];
  if (!base) return fact;
  const hadOption = (key: string) => released.has(`${base} works without ${key}`) || released.has(base + NEEDS + key);
  return fact.replace(/ \| "(\w+)"/g, (omission, key) => (hadOption(key) ? omission : ""));
}

function usedBy({ module, nodes }: Declared): Declared[] {
  const names: string[] = [];
  for (const node of nodes) {
    traverseFast(node, (part) => {
      if (part.type === "TSTypeReference") names.push(module.source(part.typeName));
      if (part.type === "TSTypeQuery") names.push(module.source(part.exprName));
      names.push(...basesOf(part).map((base) => module.source(base).replace(/<.*/, "")));
    });
  }
  return names.flatMap((name) => module.find(name) ?? []);
}

function basesOf(node: Node): Node[] {
  if (node.type === "ClassDeclaration") return node.superClass ? [node.superClass] : [];
  return node.type === "TSInterfaceDeclaration" ? (node.extends ?? []) : [];
}

function hasMembers(node: Node): node is ClassDeclaration | TSInterfaceDeclaration {
  return node.type === "ClassDeclaration" || node.type === "TSInterfaceDeclaration";
}

function* factsOf({ name, module, nodes }: Declared): Iterable<Fact> {
  yield { text: `${name} exists` };
  for (const node of nodes) {
    if (node.type === "TSDeclareFunction") {
      yield* factsOfCall(name, name, module, node);
      yield* optionalFields(name, module, node);
    } else if (node.type === "TSTypeAliasDeclaration") {
      for (const type of alternatives(node.typeAnnotation).map((one) => module.source(one))) {
        const use = node.typeParameters ? undefined : useOfAlternative(name, type);
        yield { text: `${name}${module.source(node.typeParameters)} may be ${type}`, use };
      }
      yield* optionalFields(name, module, node);
    } else if (hasMembers(node)) {
      const parameters = {
        text: `${name} has the type parameters ${module.source(node.typeParameters) || "<>"}`,
        use: useOfTypeParameters(name, module, node),
      };
      for (const { use, ...fact } of [parameters, ...factsOfMembers(name, module, node)]) {
        yield { ...fact, use: use && inType(name, module, node, use) };
      }
    } else {
      yield { text: module.source(node) };
    }
  }
}

/** A type also has the facts of its bases under its own name, so an option may move into a base. */
function* factsOfMembers(
  name: string,
  module: Module,
  node: ClassDeclaration | TSInterfaceDeclaration,
  overridden: string[] = [],
): Iterable<Fact> {
  const members = node.body.body.filter((member) => !overridden.includes(keyOf(module, member)));
  for (const member of members) yield* factsOfMember(name, module, member);
  const keys = [...overridden, ...members.map((member) => keyOf(module, member))];
  for (const base of basesOf(node)) {
    const baseName = module.source(base).replace(/<.*/, "");
    const given =
      base.type === "TSInterfaceHeritage" ? base.typeArguments : (node as ClassDeclaration).superTypeArguments;
    yield { text: `${name} extends ${baseName}${module.source(given)}` };
    const declared = module.find(baseName);
    if (!declared) continue;
    const types = given?.params.map((type) => module.source(type)) ?? [];
    for (const part of declared.nodes.filter(hasMembers)) {
      for (const { use, ...fact } of factsOfMembers(name, declared.module, part, keys)) {
        yield { ...fact, use: use && inBase(types, declared.module, part, use) };
      }
    }
  }
}

function keyOf(module: Module, member: Node): string {
  return "key" in member ? module.source(member.key) : "";
}

function* factsOfMember(owner: string, module: Module, node: Node): Iterable<Fact> {
  const source = module.source(node);
  if (/^(#|private |protected )/.test(source)) return;
  const key = keyOf(module, node);
  const isOptional = "optional" in node && node.optional;
  const modifiers = /^(static |get |set )*/.exec(source)?.[0];
  const isPlain = !modifiers && /^\w+$/.test(key) && !("computed" in node && node.computed);
  if (CREATED.test(owner)) yield { text: isOptional ? `${owner} works without ${key}` : `${owner}${NEEDS}${key}` };
  if (node.type === "TSMethodSignature" || node.type === "TSDeclareMethod") {
    // Programs implement the methods of what they create, so a call would prove nothing.
    const isCalled = isPlain && !isOptional && !CREATED.test(owner);
    const callee = key === "constructor" ? `new ${owner}` : `some<Self>().${key}`;
    yield* factsOfCall(
      `${modifiers}${owner}.${key}${isOptional ? "?" : ""}`,
      isCalled ? callee : undefined,
      module,
      node,
    );
  } else if (CREATED.test(owner) && node.type === "TSPropertySignature") {
    for (const type of alternatives(node.typeAnnotation).map((one) => module.source(one))) {
      // A mapped type treats a sample in another way than a type parameter.
      yield {
        text: `${owner}.${key} may be ${type}`,
        use: type.includes(" in keyof ") ? undefined : useOfOption(key, type),
      };
    }
  } else {
    const isProperty = node.type === "TSPropertySignature" || node.type === "ClassProperty";
    yield { text: `${owner} has ${source}`, use: isPlain && isProperty ? useOfProperty(module, node) : undefined };
  }
  yield* optionalFields(`${owner}.${key}`, module, node);
}

/** One fact for each way to call it: with and without optional parameters, and with each member of a union. */
function* factsOfCall(name: string, callee: string | undefined, module: Module, node: Call): Iterable<Fact> {
  const result = module.source(node.returnType);
  function describe(call: string[]): Fact[] {
    const text = `${name}${module.source(node.typeParameters)}(${call.join(", ")})${result}`;
    // The type `this` and type predicates mean nothing outside of their declaration.
    if (!callee || /\bthis\b| is /.test(text)) return [{ text }];
    const [use, inferred] = usesOfCall(callee, module, node, call, result.replace(/^: /, "") || "Self");
    return [{ text, use }, ...(inferred ? [{ text, use: inferred, isInferred: true }] : [])];
  }
  let calls: string[][] = [[]];
  for (const parameter of node.params) {
    if ("optional" in parameter && parameter.optional) yield* calls.flatMap(describe);
    const prefix = /^(\.\.\.|this: )?/.exec(module.source(parameter))?.[0];
    const types = alternatives("typeAnnotation" in parameter ? parameter.typeAnnotation : parameter);
    calls = calls.flatMap((call) => types.map((type) => [...call, prefix + module.source(type)]));
  }
  yield* calls.flatMap(describe);
}

/** For the type checker, `{ a?: A }` can stand in for `{ a?: A; b?: B }`, although it refuses a literal with `b`. */
function optionalFields(name: string, module: Module, node: Node): Fact[] {
  const facts: Fact[] = [];
  traverseFast(node, (part) => {
    if (part === node || part.type !== "TSPropertySignature" || !part.optional) return;
    facts.push({ text: `${name} names the field ${module.source(part.key)}` });
  });
  return facts;
}

function alternatives(node: Node | null | undefined): Node[] {
  if (!node) throw new Error("a declaration has no type");
  if (node.type === "TSTypeAnnotation" || node.type === "TSParenthesizedType") return alternatives(node.typeAnnotation);
  return node.type === "TSUnionType" ? node.types.flatMap(alternatives) : [node];
}
