/** Reads a journal from its end, page by page. */
import type { Answer, JournalRow } from '../../api/types';
import { sinceFold } from './journal';

export type Range = { newest: true } | { before: number } | { from: number };
type ReadPage = (range: Range) => Promise<Answer<'get', '/runs/{id}/journal'>>;

export interface Rows {
  rows: JournalRow[];
  /** Whether there are earlier rows. */
  isCut: boolean;
}

/** The known rows and the new ones, or the newest `rowsMax` of them. */
export async function withNewRows(known: Rows, rowsMax: number, readPage: ReadPage): Promise<Rows> {
  let { rows, isCut } = known;
  const last = rows.at(-1);
  let range: Range | null = last ? { from: last.seq + 1 } : { newest: true };
  while (range) {
    const { rows: page, next, previous } = await readPage(range);
    if (last) {
      // A busy entity may have deleted the rows in between, with the ends of known requests.
      const hasGap: boolean = 'from' in range && (page[0]?.seq ?? 0) > range.from;
      rows = hasGap ? page : [...rows, ...page];
      isCut &&= !hasGap;
      range = next === null ? null : { from: next };
    } else {
      rows = [...page, ...rows];
      isCut = previous !== null;
      range = previous === null || rows.length >= rowsMax ? null : { before: previous };
    }
  }
  const kept = sinceFold(rows);
  return { rows: kept.slice(-rowsMax), isCut: kept.length > rowsMax || (isCut && kept === rows) };
}
