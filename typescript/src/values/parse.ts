// Parses JSON without rounding the numbers that have more digits than a `number` holds.

import type { Fields } from "./kinds.ts";
import { BadValue, type Path } from "./problems.ts";

/** This many digits identify every float, so a program that writes more has meant a decimal. */
const FLOAT_DIGITS_MAX = 17;

/** Finds every number that may be too long, too large or too small, and sometimes a part of a string. */
const SUSPECT =
  /(?:^|[:,[])\s*(-?(?:\d{16}|[1-9][\d.]{18}|0\.0*[1-9]\d{17}|0\.0{300}|[\d.]+[eE][+-]?\d{3})[\d.eE+-]*)/g;
/**
 * Each long number has 16 digits in a row, 19 digits and points, or an exponent of three digits. This search is faster than
 * `SUSPECT`, because V8 skips most characters if the repetition is written out.
 */
const MANY_DIGITS = new RegExp(String.raw`${"[\\d.]".repeat(16)}(?:[\d.]{3}|(?<=\d{16}))|\d[eE][\d+-]\d\d+(?![\w"-])`);

export interface Parsed {
  /** It has a `bigint` for each long integer, and a string for each long decimal. */
  value: unknown;
  longNumbers: LongNumber[];
}

export interface LongNumber {
  path: Path;
  value: bigint | string;
}

/** Parses a payload, or throws `BadValue`. */
export function parse(text: string): Parsed {
  try {
    if (!mayHaveLongNumber(text)) return { value: JSON.parse(text), longNumbers: [] };
    // A reviver makes parsing several times slower, so only such texts get one.
    const longNumbers: LongNumber[] = [];
    return { value: restore(JSON.parse(text, keepDigits), [], longNumbers), longNumbers };
  } catch (cause) {
    throw new BadValue(cause instanceof SyntaxError ? "it is not JSON" : "it is too large or too deep", [], { cause });
  }
}

function mayHaveLongNumber(text: string): boolean {
  if (!MANY_DIGITS.test(text)) return false;
  SUSPECT.lastIndex = 0;
  for (let match = SUSPECT.exec(text); match; match = SUSPECT.exec(text)) {
    if (isLong(match[1] as string)) return true;
  }
  return false;
}

function isInteger(literal: string): boolean {
  return !/[.eE]/.test(literal);
}

function isLong(literal: string): boolean {
  const number = Number(literal);
  if (isInteger(literal)) return !Number.isSafeInteger(number);
  const [, digits = ""] = /^[-0.]*([1-9](?:[\d.]*[1-9])?)/.exec(literal) ?? [];
  const count = digits.length - (digits.includes(".") ? 1 : 0);
  return count > FLOAT_DIGITS_MAX || !Number.isFinite(number) || (number === 0 && count > 0);
}

/** Stands for a long number until its path is known, which a reviver does not get. */
class Digits {
  readonly literal: string;

  constructor(literal: string) {
    this.literal = literal;
  }
}

function keepDigits(_key: string, value: unknown, context?: object): unknown {
  if (typeof value !== "number") return value;
  const { source } = context as { source: string };
  return isLong(source) ? new Digits(source) : value;
}

/** Replaces each `Digits` by its value, and adds it to `found`. */
function restore(part: unknown, path: (string | number)[], found: LongNumber[]): unknown {
  if (part instanceof Digits) {
    const value = isInteger(part.literal) ? BigInt(part.literal) : part.literal;
    found.push({ path: [...path], value });
    return value;
  }
  if (typeof part !== "object" || part === null) return part;
  const fields = part as Fields;
  for (const key of Array.isArray(part) ? part.keys() : Object.keys(part)) {
    path.push(key);
    fields[key] = restore(fields[key], path, found);
    path.pop();
  }
  return part;
}
