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
const TOKEN = /\\.|"|-?\d[\d.eE+-]*/g;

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
    const value: unknown = JSON.parse(text);
    const longNumbers: LongNumber[] = [];
    if (!mayHaveLongNumber(text)) return { value, longNumbers };
    // A second parse gets the long numbers as strings, with all their digits.
    return { value: restore(value, JSON.parse(quoteLongNumbers(text)), [], longNumbers), longNumbers };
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

function quoteLongNumbers(text: string): string {
  let isInString = false;
  return text.replace(TOKEN, (token) => {
    if (token === '"') isInString = !isInString;
    else if (!isInString && isLong(token)) return `"${token}"`;
    return token;
  });
}

/** Replaces each number of `rounded` that is a string in `quoted`. */
function restore(rounded: unknown, quoted: unknown, path: (string | number)[], found: LongNumber[]): unknown {
  if (typeof rounded === "number" && typeof quoted === "string") {
    const value = isInteger(quoted) ? BigInt(quoted) : quoted;
    found.push({ path: [...path], value });
    return value;
  }
  if (typeof rounded !== "object" || rounded === null) return rounded;
  const fields = rounded as Fields;
  for (const key of Array.isArray(rounded) ? rounded.keys() : Object.keys(rounded)) {
    path.push(key);
    fields[key] = restore(fields[key], (quoted as Fields)[key], path, found);
    path.pop();
  }
  return rounded;
}
