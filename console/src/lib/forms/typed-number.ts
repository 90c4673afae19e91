/** What is wrong with a number that a person has typed. A comma has two meanings, so the console proposes and never guesses. */

export interface NumberProblem {
  message: string;
  /** What the text may mean. */
  fixes: string[];
}

const JSON_NUMBER = /^-?(0|[1-9]\d*)(\.\d+)?([eE][+-]?\d+)?$/;

/** Each way to write a number has its separator of thousands, and its decimal mark. */
const NOTATIONS = [
  /^(?<whole>-?\d+)(?:[.,](?<decimals>\d+))?$/,
  /^(?<whole>-?[1-9]\d{0,2}(?:,\d{3})+)(?:\.(?<decimals>\d+))?$/,
  /^(?<whole>-?[1-9]\d{0,2}(?:\.\d{3})+)(?:,(?<decimals>\d+))?$/,
  /^(?<whole>-?[1-9]\d{0,2}(?:[\s'’_]\d{3})+)(?:[.,](?<decimals>\d+))?$/,
];

/** The numbers that a text stands for in any of the notations, as JSON has them. */
export function readingsOf(text: string): string[] {
  return NOTATIONS.flatMap((notation) => {
    const { whole, decimals } = notation.exec(text)?.groups ?? {};
    if (!whole) return [];
    const digits = whole.replace(/[^-\d]/g, '').replace(/^(-?)0+(?=\d)/, '$1');
    return [decimals ? `${digits}.${decimals}` : digits];
  });
}

/** `null` if the text is a number, or empty. */
export function numberProblem(typed: string, kind: 'integer' | 'number'): NumberProblem | null {
  const text = typed.trim();
  if (!typed || JSON_NUMBER.test(text)) return null;
  const fixes = readingsOf(text).filter((reading) => kind === 'number' || !reading.includes('.'));
  if (fixes.length) return { message: adviceFor(fixes), fixes };
  const wanted = kind === 'integer' ? 'a whole number, such as 42' : 'a number, such as 42 or 19.95';
  return { message: `Enter ${wanted}.`, fixes };
}

export function adviceFor(readings: string[]): string {
  return `Write ${readings.join(' or ')}: a number has a point before its decimals, and no other separators or leading zeros.`;
}
