/**
 * JSON that keeps its digits. A JavaScript number has about 17 of them and loses `.0`. So a number that would change is kept as text,
 * and JSON that people type is sent as they typed it.
 */

/** A piece of JSON as it was written. */
export class JsonText {
  constructor(readonly text: string) {}

  toString() {
    return this.text;
  }
}

/** Marks kept text while JavaScript parses or writes the JSON around it. It is random, so that no payload can contain it. */
const MARK = `kept ${Math.random()}:`;
const MARKED = new RegExp(`"${MARK}(\\d+)"`, 'g');
const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;

/** Parses JSON. Numbers that JavaScript would change become a `JsonText`. */
export function parse(text: string): unknown {
  const marked = text.replace(STRING_OR_NUMBER, (part) =>
    part.startsWith('"') || String(Number(part)) === part ? part : `"${MARK}${part}"`,
  );
  if (marked === text) return JSON.parse(text);
  return JSON.parse(marked, (_, value) =>
    typeof value === 'string' && value.startsWith(MARK) ? new JsonText(value.slice(MARK.length)) : value,
  );
}

/** Writes a value as JSON, with each `JsonText` in it unchanged. */
export function stringify(value: unknown, indent?: number): string {
  const texts: string[] = [];
  const mark = (_: string, part: unknown) =>
    part instanceof JsonText ? `${MARK}${texts.push(part.text) - 1}` : part;
  return JSON.stringify(value, mark, indent).replace(MARKED, (_, index) => texts[index] ?? '');
}

/** Typed JSON, unchanged. Throws a `SyntaxError` if it is invalid. */
export function typedJson(text: string): JsonText {
  const trimmed = text.trim();
  JSON.parse(trimmed);
  return new JsonText(trimmed);
}
