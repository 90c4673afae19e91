/** One operation of a run, beside the timeline: its status, its attempts, its input and output, and the actions for it. */

import { useEffect, useRef } from 'preact/hooks';
import { useLocation } from 'preact-iso/router';
import { permits, seesPayloads } from '../api/session';
import type { JournalRow, Run } from '../api/types';
import { useRead } from '../api/use-read';
import { Badge } from '../components/badge';
import { Button } from '../components/button';
import { CopyButton } from '../components/copy-button';
import { Loaded } from '../components/loaded';
import { Payload } from '../components/payload';
import { RunLink } from '../components/run-table';
import { Ago, Duration, now, Until } from '../components/time';
import { placeHref, type RunPlace } from '../lib/links/run-link';
import { itemsText, overdueText } from '../lib/run/attempts';
import { intentDetail, targetOf } from '../lib/run/journal';
import { type PayloadSource, payloadIn, payloadsOf } from '../lib/timeline/lane-payloads';
import { type Lane, laneStatus } from '../lib/timeline/timeline';
import { StepActions } from './actions';
import { Attempts } from './attempts';

interface Props {
  run: Run;
  rows: JournalRow[];
  lanes: Lane[];
  place: RunPlace;
  /** Whether the journal has earlier rows than these. */
  isCut: boolean;
}

export function StepPanel({ run, rows, lanes, place, isCut }: Props) {
  // An undo has the entry of its step, and a later lane.
  const [lane, undo] = lanes.filter(({ entry }) => entry === place.step);
  const panel = useRef<HTMLElement>(null);
  const { route } = useLocation();
  const close = () => {
    document.querySelector<HTMLElement>('.timeline [aria-current]')?.focus();
    route(placeHref({ ...place, step: undefined }));
  };
  useEffect(() => {
    // The focus stays on the timeline, so that `j` and `k` go on from there.
    const top = panel.current?.getBoundingClientRect().top ?? 0;
    if (top < 0 || top > innerHeight / 2) panel.current?.scrollIntoView();
    const press = ({ key, target }: KeyboardEvent) => {
      if (key === 'Escape' && !(target as Element).closest('dialog, input')) close();
    };
    addEventListener('keydown', press);
    return () => removeEventListener('keydown', press);
  }, []);
  return (
    <section ref={panel} class="sheet step-panel" aria-labelledby="step-name">
      <div class="section-head">
        <h2 id="step-name">
          {lane?.name ?? 'Step'} <span class="faint">#{place.step}</span>
        </h2>
        <Button class="quiet" aria-keyshortcuts="Escape" onClick={close}>
          Close
        </Button>
      </div>
      {lane ? (
        <>
          <Status run={run} lane={lane} />
          {undo && <Status run={run} lane={undo} />}
          {(lane.kind === 'step' || lane.kind === 'map') && !targetOf(lane.intent) && (
            <>
              <Attempts run={run} lane={lane} undo={undo} />
              {run.earlier_generation && (
                <p class="hint">
                  Attempts before the restart are in{' '}
                  <a href={placeHref({ ...place, generation: run.earlier_generation })}>
                    generation {run.earlier_generation}
                  </a>
                  .
                </p>
              )}
            </>
          )}
          {!seesPayloads(run.workflow) ? (
            <p class="hint">Your role does not permit to see payloads.</p>
          ) : (
            <div class="step-data">
              {payloadsOf(lane).map((source) => (
                <Data key={source.name} run={run} lane={lane} source={source} />
              ))}
            </div>
          )}
          {permits('operator', run.workflow) && !place.generation && (
            <StepActions run={run} rows={rows} lane={lane} />
          )}
        </>
      ) : (
        <p class="empty">
          {isCut
            ? 'It is not in the newest rows of the journal. Choose “Show earlier rows” there.'
            : 'The journal has no such step. Choose one on the timeline.'}
        </p>
      )}
    </section>
  );
}

function Due({ state, kind, at }: { state: string; kind: Lane['kind']; at: string }) {
  const isRunning = state === 'leased';
  const overdue = isRunning && overdueText(at, now.value);
  if (overdue) return <span>{overdue}</span>;
  const next = kind === 'step' ? 'next try' : 'ends';
  return (
    <span>
      {isRunning ? 'times out' : next} <Until at={at} />
    </span>
  );
}

function Status({ run, lane }: { run: Run; lane: Lane }) {
  const { kind, name, intent, items, error } = lane;
  const target = targetOf(intent);
  const [from, to] = [lane.from, lane.to].map((moment) => moment && new Date(moment).toISOString());
  const open = kind === 'undo' ? undefined : run.open.find(({ entry }) => entry === lane.entry);
  return (
    <>
      <p class="run-facts">
        {kind === 'undo' && <span>undo {name}</span>}
        <Badge {...laneStatus(lane)} />
        {open?.due && !lane.stuckAs && <Due state={open.state} kind={kind} at={open.due} />}
        {from && (
          <>
            <span>
              started <Ago at={from} />
            </span>
            <span>
              {to ? 'took' : 'open for'} <Duration from={from} to={to || null} />
            </span>
          </>
        )}
        {items && <span>{itemsText(items)}</span>}
        {kind === 'child' && !lane.isRefused && <RunLink id={name} />}
        {target && <RunLink id={target.run_id} />}
        {lane.request ? <span>ID {lane.request.id}</span> : intent && <span>{intentDetail(intent)}</span>}
      </p>
      {error && (
        <div class="step-error payload">
          <CopyButton text={error} what="the error" isShort />
          {/* biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard has to scroll a long error */}
          <p tabIndex={0}>{error}</p>
        </div>
      )}
    </>
  );
}

/** Reads the one row of the journal that has this payload. */
function Data({ run: { id, generation }, lane, source }: { run: Run; lane: Lane; source: PayloadSource }) {
  const { name, row: from } = source;
  const reading = useRead('/runs/{id}/journal', { id, generation, from, page_size: 1, payloads: true });
  return (
    <div>
      <h3>{lane.items && name === 'Input' ? 'Input of the first item' : name}</h3>
      <Loaded reading={reading} what={`the ${name.toLowerCase()}`}>
        {({ rows }) => <Payload value={payloadIn(rows[0], source)} what={`${name} of ${lane.name}`} />}
      </Loaded>
    </div>
  );
}
