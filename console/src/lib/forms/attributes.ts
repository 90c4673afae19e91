/** The attributes of a run as people type them: a line such as `customer=ada` for each. */

import { JsonText } from '../format/json';
import { fromText } from './form-fields';

type Attributes = Record<string, string | number | boolean>;

/** Without quotes, only a whole number, `true` and `false` are not texts. */
function typed(text: string): unknown {
  if (/^(0|-?[1-9]\d*|true|false)$/.test(text)) return new JsonText(text);
  const quoted = fromText(text);
  return typeof quoted === 'string' ? quoted : text;
}

export function attributeLines(attributes: Attributes): string {
  const lines = Object.entries(attributes).map(([name, value]) => {
    const needsQuotes = typeof value === 'string' && (typed(value.trim()) !== value || /[\r\n]/.test(value));
    return `${name}=${needsQuotes ? JSON.stringify(value) : value}`;
  });
  return lines.join('\n');
}

/** The opposite of `attributeLines`. Throws if a line is not an attribute. */
export function attributesOf(text: string): Attributes {
  const attributes = new Map<string, unknown>();
  for (const line of text.match(/\S.*/g) ?? []) {
    const [, name, value] = /^([^=]+?)\s*=\s*(\S.*?)\s*$/.exec(line) ?? [];
    if (!name || !value) throw new Error(`“${line}” is not an attribute; use a form like customer=ada`);
    if (attributes.has(name)) throw new Error(`the attribute ${name} is there twice; remove one of them`);
    attributes.set(name, typed(value));
  }
  return Object.fromEntries(attributes) as Attributes;
}
