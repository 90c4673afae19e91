/**
 * A run with its journal as the document of `holdfast run export`.
 *
 * It is put together from the texts of the answers, because a replay needs each payload as it was recorded. Parsing would change escapes
 * and the order of keys that are numbers.
 */
import type { Answer } from '../../api/types';

type JournalPage = Answer<'get', '/runs/{id}/journal'>;

const STRING_OR_BRACKET = /"[^"\\]*(?:\\.[^"\\]*)*"|[[\]{}]/g;

/** `readPage` returns the text of the page of the journal that begins at this row, or of the first one. */
export async function exportOf(
  version: string,
  run: string,
  readPage: (from?: number) => Promise<string>,
  readState?: () => Promise<string>,
): Promise<string> {
  const parts: string[] = [];
  const digests: Record<number, string> = {};
  let from: number | null | undefined;
  while (from !== null) {
    const text = await readPage(from);
    const page: JournalPage = JSON.parse(text);
    if (page.rows.length) parts.push(rowsIn(text));
    for (const { entry, digest } of page.rows.flatMap((row) => row.intents)) digests[entry] = digest ?? '0';
    from = page.next;
  }
  const fields = [
    `"digests": ${JSON.stringify(digests)}`,
    `"journal": [${parts.join(',')}]`,
    '"redacted": false',
    `"run": ${run.trim()}`,
    ...(readState ? [`"stored_state": ${(await readState()).trim()}`] : []),
    `"version": ${JSON.stringify(version)}`,
  ];
  return `{\n${fields.join(',\n')}\n}\n`;
}

/** The text between the brackets of the field `rows`. */
function rowsIn(page: string): string {
  let depth = 0;
  let name = '';
  let start = 0;
  for (const { 0: token, index } of page.matchAll(STRING_OR_BRACKET)) {
    if (token === '[' || token === '{') {
      depth += 1;
      if (depth === 2) start = index + 1;
    } else if (token === ']' || token === '}') {
      depth -= 1;
      if (depth === 1 && name === '"rows"') return page.slice(start, index);
    } else if (depth === 1) {
      name = token;
    }
  }
  throw new Error('the answer of the node has no rows');
}

/** File systems forbid some characters that IDs may have. */
export function fileNameOf(id: string): string {
  return `${id.replace(/[^\p{L}\p{N}_.@+-]+/gu, '_')}.json`;
}
