// Wraps functions of Node, either for good or only during turns.

import { shared } from "../context.ts";
import { realGlobal } from "../real.ts";
import type { Callee } from "../source-lines.ts";
import type { WorkflowFunction } from "../workflow/function.ts";
import { checkedFunction } from "./state.ts";

/** Runs before a call that a workflow function makes. The frames of the caller are those below `wrapper`. */
export type BeforeCall = (owner: WorkflowFunction, wrapper: Callee, receiver: unknown) => void;

/** A proxy keeps the name and the properties of the function, such as those for `promisify` and of fake timers. */
export function wrap(original: Callee, before: BeforeCall): Callee {
  function apply(target: Callee, receiver: unknown, args: unknown[]): unknown {
    const owner = checkedFunction();
    if (owner) before(owner, apply, receiver);
    return Reflect.apply(target, receiver, args);
  }
  return new Proxy(original, { apply });
}

/** Wraps those of the methods that this version of Node has. */
export function wrapMethods(holder: object, names: string[], beforeCallOf: (name: string) => BeforeCall): void {
  for (const name of names) replaceMethod(holder, name, (original) => wrap(original, beforeCallOf(name)));
}

const replacedMethods = shared<Swap[]>("replacedMethods", () => [], realGlobal);

export function replaceMethod(holder: object, name: string, createWrapper: (original: Callee) => Callee): void {
  const swap = new Swap(name, createWrapper);
  swap.apply(holder);
  replacedMethods.push(swap);
}

/** Jest loads this package again for each file of tests, but not Node's modules. Old wrappers would keep it in memory. */
export function restoreMethods(): void {
  for (const swap of replacedMethods.splice(0).reverse()) swap.undo();
}

/**
 * Replaces a function only during turns. So the rest of the program runs at full speed, and tests can install and remove
 * their fakes in any order.
 */
export class Swap {
  readonly #name: string;
  readonly #createWrapper: (original: Callee) => Callee;
  #holder: Record<string, unknown> | undefined;
  #original: unknown;
  #wrapper: unknown;

  constructor(name: string, createWrapper: (original: Callee) => Callee) {
    this.#name = name;
    this.#createWrapper = createWrapper;
  }

  apply(holder: object | undefined): void {
    const original = (holder as Record<string, unknown> | undefined)?.[this.#name];
    if (!holder || typeof original !== "function") return;
    if (original !== this.#original) this.#wrapper = this.#createWrapper(original as Callee);
    this.#original = original;
    try {
      (holder as Record<string, unknown>)[this.#name] = this.#wrapper;
      this.#holder = holder as Record<string, unknown>;
    } catch {
      // The program has frozen the object. `Reflect.set` would not throw, but it is slower.
    }
  }

  undo(): void {
    if (this.#holder && this.#holder[this.#name] === this.#wrapper) this.#holder[this.#name] = this.#original;
    this.#holder = undefined;
  }
}
