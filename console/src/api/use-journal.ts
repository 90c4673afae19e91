/** The newest rows of the journal of a run, and the remembered events about it. Rows never change, so only new ones are read. */
import { useEffect, useRef, useState } from 'preact/hooks';
import { type Range, type Rows, withNewRows } from '../lib/journal-pages';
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
}

export function useJournal({ id, generation }: Run, payloads: boolean, rowsMax: number): Journal {
  const [journal, setJournal] = useState<Journal>({ rows: undefined, isCut: false, events: [] });
  const events = useRef(new Map<string, ClusterEvent>());

  useEffect(() => {
    watchedRun.value = id;
    return () => {
      watchedRun.value = null;
    };
  }, [id]);

  useEffect(() => {
    const stop = new AbortController();
    let known: Rows = { rows: [], isCut: false };
    let timer: ReturnType<typeof setTimeout> | undefined;
    let isReading = false;
    let isStale = false;

    const update = async () => {
      timer = undefined;
      [isReading, isStale] = [true, false];
      try {
        const readPage = (range: Range) =>
          read('/runs/{id}/journal', { id, generation, payloads, ...range }, stop.signal);
        known = await withNewRows(known, rowsMax, readPage);
      } catch (error) {
        // The page shows above the journal that the run cannot be read.
        if (stop.signal.aborted) return;
        if (isTemporary(error)) setTimeout(updateSoon, RETRY_MS);
      }
      isReading = false;
      setJournal({ ...known, events: [...events.current.values()] });
      if (isStale) updateSoon();
    };
    const updateSoon = () => {
      isStale = true;
      if (!isReading) timer ??= setTimeout(update, GATHER_MS);
    };
    const stopListening = onEvent((event) => {
      const isShown = event.type === 'leader.changed' || event.run_id === id;
      if (isShown) events.current.set(event.id, event);
      if (isShown || event.type === 'reset') updateSoon();
    });
    update();
    return () => {
      stop.abort();
      clearTimeout(timer);
      stopListening();
    };
  }, [id, generation, payloads, rowsMax]);

  return journal;
}
