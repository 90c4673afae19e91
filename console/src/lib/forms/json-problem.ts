/** What is wrong with JSON that a person has typed. For common mistakes, browsers name the character after the wrong one. */
import { typedJson } from '../format/json';
import { adviceFor, readingsOf } from './typed-number';

const STRING = /"[^"\\]*(?:\\.[^"\\]*)*"/g;

interface Mistake {
  /** It is searched in the text whose strings are blanked. */
  pattern: RegExp;
  /** Returns nothing if the match is another mistake. */
  advice: (found: string) => string | undefined;
}

const MISTAKES: Mistake[] = [
  {
    pattern: /,\s*([\]}]|$)/,
    advice: (found) => `Remove the comma ${/[\]}]$/.test(found) ? `before ${found.at(-1)}` : 'at the end'}.`,
  },
  {
    // In a list, such a comma separates two numbers.
    pattern: /(?:^|:)\s*-?[\d.]+(?:,[\d.]+)+/,
    advice: (found) => {
      const readings = readingsOf(found.replace(':', '').trim());
      return readings.length ? adviceFor(readings) : undefined;
    },
  },
  { pattern: /['‘’“”„]/, advice: (found) => `Use straight double quotes (") instead of ${found}.` },
  { pattern: /[\u00a0\u202f]/, advice: () => 'Replace the no-break space with a plain one.' },
];

/** Empty if the JSON is valid, or if there is no text. */
export function jsonProblem(text: string): string {
  try {
    if (text) typedJson(text);
    return '';
  } catch (error) {
    return firstMistake(text) ?? `Invalid JSON: ${(error as Error).message}`;
  }
}

function firstMistake(text: string): string | undefined {
  const structure = text.replace(STRING, (string) => string.replace(/[^\n]/g, '"'));
  const found = MISTAKES.flatMap(({ pattern, advice }) => {
    const match = pattern.exec(structure);
    const sentence = match && advice(match[0]);
    return sentence ? [{ index: match.index, sentence }] : [];
  });
  const [first] = found.sort((a, b) => a.index - b.index);
  // After a quote that is not closed, any character may be part of the string.
  if (!first || /(?<!")"(?!")/.test(structure.slice(0, first.index))) return undefined;
  const line = text.slice(0, first.index).split('\n').length;
  return `Invalid JSON${text.trim().includes('\n') ? ` in line ${line}` : ''}: ${first.sentence}`;
}
