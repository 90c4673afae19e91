// Writes statements that use a released declaration as a program may. `compile.ts` checks them with today's types.
//
// The type checker cannot compare conditional types of open type parameters, so each use is written for several samples.

import type { ClassProperty, Node, TSPropertySignature, TSTypeParameter } from "@babel/types";
import type { Module } from "./modules.ts";

export type Call = Extract<Node, { type: "TSDeclareFunction" | "TSDeclareMethod" | "TSMethodSignature" }>;

/** Chooses the argument for a type parameter. */
export type Sample = (name: string, byDefault: string) => string;
/** Returns statements on one line. In them, `Self` is the class or the interface to which a member belongs. */
export type Use = (sample: Sample) => string;

export const SAMPLES: Sample[] = [
  (name) => `{ ${name}: string }`,
  (name) => `{ ${name}: Date }`,
  (name) => `"${name}" | undefined`,
  (_, byDefault) => byDefault || "void",
];

export const HELPERS = `
  declare function some<T>(): T;
  type IsAny<T> = 0 extends 1 & T ? true : false;
  type Same<A, B> = [A, B, IsAny<A>] extends [B, A, IsAny<B>] ? true : false;
`;

function parametersOf(node: Node): TSTypeParameter[] {
  const declaration = "typeParameters" in node ? node.typeParameters : undefined;
  return declaration?.type === "TSTypeParameterDeclaration" ? declaration.params : [];
}

function asArguments(parameters: TSTypeParameter[]): string {
  return parameters.length > 0 ? `<${parameters.map(({ name }) => name.name).join(", ")}>` : "";
}

function bind(module: Module, node: Node, sample: Sample): string {
  const choose = (one: TSTypeParameter) =>
    module.source(one.constraint) || sample(one.name.name, module.source(one.default));
  return parametersOf(node)
    .map((one) => `type ${one.name.name} = ${choose(one)};`)
    .join(" ");
}

/** Puts the use of a member into the scope of its class or interface. */
export function inType(name: string, module: Module, node: Node, use: Use): Use {
  return (sample) =>
    `${bind(module, node, sample)} type Self = ${name}${asArguments(parametersOf(node))}; { ${use(sample)} }`;
}

/** Puts the use of an inherited member into the scope of the base, which gets these type arguments. */
export function inBase(given: string[], module: Module, node: Node, use: Use): Use {
  const bound = parametersOf(node).map(
    (one, index) =>
      `type ${one.name.name} = ${index < given.length ? `OfBase[${index}]` : module.source(one.default)};`,
  );
  return (sample) => `type OfBase = [${given.join(", ")}]; { ${bound.join(" ")} { ${use(sample)} } }`;
}

/** A type takes as many arguments as it did, and those that are left out have the same defaults. */
export function useOfTypeParameters(name: string, module: Module, node: Node): Use {
  const parameters = parametersOf(node);
  const shortest = name + asArguments(parameters.filter((one) => !one.default));
  const defaults = parameters.flatMap((one) =>
    one.default ? `type ${one.name.name} = ${module.source(one.default)};` : [],
  );
  return () => `${defaults.join(" ")} true satisfies Same<${shortest}, ${name}${asArguments(parameters)}>;`;
}

/** The second use leaves the type arguments to the type checker. */
export function usesOfCall(callee: string, module: Module, node: Call, types: string[], result: string): [Use, Use?] {
  function useWith(typeArguments: string): Use {
    const call = `const result = ${callee}${typeArguments}(...some<[${types.join(", ")}]>());`;
    return (sample) => `${bind(module, node, sample)} ${call} true satisfies Same<typeof result, ${result}>;`;
  }
  const explicit = asArguments(parametersOf(node));
  return explicit ? [useWith(explicit), useWith("")] : [useWith("")];
}

export function useOfOption(key: string, type: string): Use {
  return () => `some<{ ${key}: ${type} }>() satisfies Pick<Self, keyof { ${key}: 0 }>;`;
}

/** Programs read a property, and their tests may also create it. */
export function useOfProperty(module: Module, node: TSPropertySignature | ClassProperty): Use {
  const key = module.source(node.key);
  const released = `type Released = { ${key}${node.optional ? "?" : ""}${module.source(node.typeAnnotation)} };`;
  const same = `true satisfies Same<Pick<Self, "${key}">, Released> & Same<Self["${key}"], Released["${key}"]>;`;
  return () => `${released} ${same} ${node.readonly ? "" : `some<Self>().${key} = some<never>();`}`;
}

export function useOfAlternative(union: string, type: string): Use {
  return () => `some<${type}>() satisfies Extract<${union}, ${type}>;`;
}
