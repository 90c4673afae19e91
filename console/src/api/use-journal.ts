/** The newest rows of the journal of a run, and the remembered events about it. Rows never change, so only new ones are read. */
import { useEffect, useRef, useState } from 'preact/hooks';
import { type Range, type Rows, withNewRows } from '../lib/run/journal-pages';
import { isTemporary, read } from './client';
import { type ClusterEvent, onEvent, watchedRun } from './events';
import type { JournalRow, Run } from './types';

const GATHER_MS = 120;
const RETRY_MS = 500;

export interface Journal {
  /** `undefined` until the first answer. */
  rows: JournalRow[] | undefined;
  /** Whether there are earlier rows. */
  isCut: boolean;
  events: ClusterEvent[];
  /** Why a node refuses to send the rows. */
  refusal?: string | undefined;
}

/** By their IDs, because a stream that is opened again may repeat them. */
export type RunEvents = Map<string, ClusterEvent>;

const isShownFor = (id: string, event: ClusterEvent) =>
  event.type === 'leader.changed' || event.run_id === id;

/** Collects the events of all generations of a run. The stream sends the past ones only once. */
export function useRunEvents(id: string): RunEvents {
  const [events] = useState<RunEvents>(() => new Map());
  useEffect(() => {
    watchedRun.value = id;
    const stopListening = onEvent((event) => isShownFor(id, event) && events.set(event.id, event));
    return () => {
      stopListening();
      // The page of another run may have opened already.
      if (watchedRun.value === id) watchedRun.value = null;
    };
  }, [id]);
  return events;
}

export function useJournal(
  { id, generation, journal_rows }: Run,
  events: RunEvents,
  payloads: boolean,
  rowsMax: number,
): Journal {
  const [journal, setJournal] = useState<Journal>({ rows: undefined, isCut: false, events: [] });
  const readNewRows = useRef(() => {});
  // No event says that the state of an entity was replaced.
  useEffect(() => readNewRows.current(), [journal_rows]);

  useEffect(() => {
    const stop = new AbortController();
    let known: Rows = { rows: [], isCut: false };
    let timer: ReturnType<typeof setTimeout> | undefined;
    let isReading = false;
    let isStale = false;

    const update = async () => {
      timer = undefined;
      [isReading, isStale] = [true, false];
      let refusal: string | undefined;
      try {
        const readPage = (range: Range) =>
          read('/runs/{id}/journal', { id, generation, payloads, ...range }, stop.signal);
        known = await withNewRows(known, rowsMax, readPage);
      } catch (error) {
        if (stop.signal.aborted) return;
        if (isTemporary(error)) setTimeout(updateSoon, RETRY_MS);
        else refusal = (error as Error).message;
      }
      isReading = false;
      setJournal({ ...known, refusal, events: [...events.values()] });
      if (isStale) updateSoon();
    };
    const updateSoon = () => {
      isStale = true;
      if (!isReading) timer ??= setTimeout(update, GATHER_MS);
    };
    const stopListening = onEvent((event) => {
      if (isShownFor(id, event) || event.type === 'reset') updateSoon();
    });
    readNewRows.current = updateSoon;
    update();
    return () => {
      stop.abort();
      clearTimeout(timer);
      stopListening();
    };
  }, [id, generation, payloads, rowsMax]);

  return journal;
}
