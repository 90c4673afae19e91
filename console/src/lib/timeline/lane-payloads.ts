/** Which payloads a lane of the timeline has, and where they are in the journal. */
import type { JournalRow } from '../../api/types';
import type { Lane } from './timeline';

export interface PayloadSource {
  name: 'Input' | 'Output' | 'Reply' | 'Pieces';
  row: number | undefined;
  list: 'intents' | 'outcomes';
  entry: number;
}

export function payloadsOf({
  entry,
  intent,
  outcome,
  request,
  error,
  firstRow,
  lastRow,
}: Lane): PayloadSource[] {
  const start = { row: firstRow, list: 'intents', entry } as const;
  const end = { row: lastRow, list: 'outcomes', entry } as const;
  const sources: PayloadSource[] = [];
  if (intent && 'input' in intent) sources.push({ name: 'Input', ...start });
  if (intent?.kind === 'emit') sources.push({ name: 'Pieces', ...start });
  if (outcome === 'done') sources.push({ name: 'Output', ...end });
  if (request) sources.push({ name: 'Input', ...end });
  if (request?.reply && error === null) sources.push({ name: 'Reply', list: 'intents', ...request.reply });
  return sources;
}

export function payloadIn(row: JournalRow | undefined, { list, entry }: PayloadSource): unknown {
  const part = row?.[list].find((part) => part.entry === entry);
  if (!part) return null;
  if ('input' in part) return part.input;
  if ('pieces' in part) return part.pieces;
  return 'value' in part ? part.value : null;
}
