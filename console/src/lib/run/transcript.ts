/** What the page keeps of a stream: its newest pieces, without those of attempts that were repeated. */
import type { Batch } from '../../api/types';
import { stringify } from '../format/json';

/** The size of the kept pieces, in characters. */
const SIZE_MAX = 200_000;
/** Small pieces count as this large, which limits their number. Each value is an element of the page, and strings are not. */
const [STRING_SIZE_MIN, VALUE_SIZE_MIN] = [10, 400];
const PASSAGES_MAX = 100;

interface Piece {
  key: string;
  value: unknown;
  size: number;
  batch: Omit<Batch, 'pieces'>;
}

export interface Transcript {
  pieces: Piece[];
  /** Whether the page has dropped earlier pieces. */
  isCut: boolean;
}

export const EMPTY_TRANSCRIPT: Transcript = { pieces: [], isCut: false };

/** The pieces of one step, or those that the workflow function has emitted in a row. */
export interface Passage {
  key: string;
  step: string | null;
  entry: number | null;
  at: string;
  isRepeated: boolean;
  /** Strings that follow each other are joined. */
  parts: { key: string; value: unknown }[];
}

/** A step and its undo have the same entry. */
const writerOf = ({ entry, step }: Piece['batch']) => (entry === null ? null : `${entry} ${step}`);

export function withBatches(known: Transcript, batches: Batch[]): Transcript {
  let pieces = [...known.pieces];
  for (const { pieces: values, ...batch } of batches) {
    if (batch.retry) pieces = pieces.filter((piece) => writerOf(piece.batch) !== writerOf(batch));
    // A batch that a codec has encoded is a single value.
    for (const [index, value] of (Array.isArray(values) ? values : [values]).entries()) {
      pieces.push({ key: `${batch.position} ${index}`, value, size: sizeOf(value), batch });
    }
  }
  const kept = newest(pieces);
  return { pieces: kept, isCut: known.isCut || kept.length < pieces.length };
}

function sizeOf(value: unknown): number {
  if (typeof value === 'string') return Math.max(value.length, STRING_SIZE_MIN);
  return Math.max(stringify(value).length, VALUE_SIZE_MIN);
}

/** The last piece stays even if it is too large. Nodes limit its size. */
function newest(pieces: Piece[]): Piece[] {
  let [size, passages] = [0, 0];
  const writers = new Set<string | null>();
  const lastDropped = pieces.findLastIndex((piece, index) => {
    const [writer, next] = [writerOf(piece.batch), pieces[index + 1]];
    const isKnown = writer === null ? next?.batch.entry === null : writers.has(writer);
    writers.add(writer);
    size += piece.size;
    passages += isKnown ? 0 : 1;
    return !!next && (size > SIZE_MAX || passages > PASSAGES_MAX);
  });
  return pieces.slice(lastDropped + 1);
}

/** Groups the pieces by their steps, so that those of parallel steps do not mix. */
export function passagesOf({ pieces }: Transcript): Passage[] {
  const passages: Passage[] = [];
  const byWriter = new Map<string | null, Passage>();
  for (const { key, value, batch } of pieces) {
    const writer = writerOf(batch);
    // What the function emits after a step stands below that step.
    if (writer !== null) byWriter.delete(null);
    let passage = byWriter.get(writer);
    if (!passage) {
      const { step, entry, at, retry } = batch;
      passage = { key: writer ?? key, step, entry, at, isRepeated: retry, parts: [] };
      passages.push(passage);
      byWriter.set(writer, passage);
    }
    const last = passage.parts.at(-1);
    if (typeof last?.value === 'string' && typeof value === 'string') last.value += value;
    else passage.parts.push({ key, value });
  }
  return passages;
}
