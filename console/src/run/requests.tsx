/** The requests of an entity or a loop, the newest first. Each has a row, which opens to its payloads and its steps. */
import { useState } from 'preact/hooks';
import { isAbout } from '../api/refresh';
import { permits, seesPayloads } from '../api/session';
import type { Run } from '../api/types';
import { useRead } from '../api/use-read';
import { Badge } from '../components/badge';
import { Button } from '../components/button';
import { Empty } from '../components/loaded';
import { LongText } from '../components/long-text';
import { Payload, useDecoded } from '../components/payload';
import { RunLink } from '../components/run-table';
import { Section } from '../components/section';
import { Ago, Duration, now } from '../components/time';
import { preview } from '../lib/format/preview';
import { plural } from '../lib/format/text';
import { formatDuration } from '../lib/format/time';
import { placeHref, type RunPlace } from '../lib/links/run-link';
import { delayText, targetOf } from '../lib/run/journal';
import { dataIn, type ListedRequest, type RequestData, triesOf } from '../lib/run/request-history';
import { requestStyle } from '../lib/run/requests';
import { laneStatus } from '../lib/timeline/timeline';
import { RequestActions } from './request-actions';

/** Each request that is shown reads its rows of the journal. */
const PAGE_SIZE = 10;
/** No event says that a request is queued for a busy run. */
const QUEUE_INTERVAL_MS = 3_000;

interface Props {
  run: Run;
  place: RunPlace;
}

export function Requests({ run, received, place }: Props & { received: ListedRequest[] }) {
  const [most, setMost] = useState(PAGE_SIZE);
  const [opened, setOpened] = useState<ListedRequest>();
  const known = new Set(received.map(({ id }) => id));
  const queued = useQueue(run).filter(({ id }) => !known.has(id));
  // Of a long queue, the requests that come next matter most.
  const shown = [...received.slice(-most), ...queued.slice(0, most)].reverse();
  // A busy entity must not push away the request that the user is reading.
  if (opened && !shown.some(({ id }) => id === opened.id)) {
    const latest = received.find(({ id }) => id === opened.id) ?? (opened.to && opened);
    if (latest) shown.push(latest);
  }
  const hidden = received.length + queued.length - shown.length;
  return (
    <Section title="Requests">
      {shown.length === 0 ? (
        <Empty>The journal has no requests.</Empty>
      ) : (
        <div class="request-line request-columns" aria-hidden="true">
          <span>Name</span>
          <span>Input</span>
          <span>Outcome</span>
          <span class="number">Duration</span>
          <span class="number">When</span>
        </div>
      )}
      {shown.map((request) => (
        <Row
          key={request.id}
          {...{ run, place, request }}
          isOpen={request.id === opened?.id}
          onToggle={() => setOpened(request.id === opened?.id ? undefined : request)}
        />
      ))}
      {hidden > 0 && (
        <Empty>
          {plural(hidden, 'more request')}.{' '}
          <Button class="quiet" onClick={() => setMost(most * 3)}>
            Show more
          </Button>
        </Empty>
      )}
    </Section>
  );
}

function useQueue({ id, ended }: Run): ListedRequest[] {
  const { data } = useRead(
    ended ? null : '/runs/{id}/requests',
    { id },
    { on: isAbout(id), everyMs: QUEUE_INTERVAL_MS },
  );
  const queued = data?.requests.filter(({ state }) => state === 'queued') ?? [];
  return queued.map(({ id, name, state, ignored }) => ({
    id,
    name,
    state,
    reason: ignored ? 'The run waits for other names.' : null,
    lanes: [],
    sends: [],
  }));
}

/** The page reads the journal without its payloads, which may be large. */
function useData({ id, generation, workflow }: Run, request: string, from: number | undefined): RequestData {
  const isReadable = from !== undefined && seesPayloads(workflow);
  const { data } = useRead(isReadable ? '/runs/{id}/journal' : null, {
    id,
    generation,
    from,
    page_size: 1,
    payloads: true,
  });
  return data?.rows[0] ? dataIn(data.rows[0], request) : {};
}

interface RowProps extends Props {
  request: ListedRequest;
  isOpen: boolean;
  onToggle: () => void;
}

function Row({ run, place, request, isOpen, onToggle }: RowProps) {
  const { id, name, state, from, to, reason } = request;
  const { input } = useData(run, id, request.inputRow);
  const { reply, traceback } = useData(run, id, request.outcomeRow);
  return (
    <div class="request">
      <Button class="request-line" aria-expanded={isOpen} onClick={onToggle}>
        <strong>{name}</strong>
        <span>
          <Preview value={input} />
        </span>
        <span>
          <Badge {...requestStyle(state)} /> {reason ?? <Preview value={reply} />}
        </span>
        <span class="number">{from && <Duration from={from} to={to ?? null} />}</span>
        <span class="number faint">{from && <Ago at={from} />}</span>
      </Button>
      {isOpen && (
        <div class="request-details">
          <p class="hint">
            ID <span class="id">{id}</span>
          </p>
          {state === 'refused' && (
            <p>
              <LongText text={reason ?? ''} />
            </p>
          )}
          {traceback && (
            <div class="traceback">
              <pre>{traceback}</pre>
            </div>
          )}
          <div class="step-data">
            <Data name="Input" value={input} />
            {state === 'replied' && <Data name="Reply" value={reply} />}
          </div>
          <Operations request={request} place={place} />
          {permits('operator', run.workflow) && !run.ended && <RequestActions run={run} request={request} />}
        </div>
      )}
    </div>
  );
}

function Preview({ value }: { value: unknown }) {
  const decoded = useDecoded(value);
  return decoded == null ? null : <span class="code">{preview(decoded)}</span>;
}

function Data({ name, value }: { name: string; value: unknown }) {
  if (value === undefined) return null;
  return (
    <div>
      <h3>{name}</h3>
      <Payload value={value} what={name} />
    </div>
  );
}

function Operations({ request, place }: { request: ListedRequest; place: RunPlace }) {
  const tries = triesOf(request);
  const lists = tries.map((lanes, index) => (
    <StepsOfTry
      key={index}
      title={tries.length > 1 ? `Steps of try ${index + 1}` : 'Steps'}
      lanes={lanes}
      sends={index === tries.length - 1 ? request.sends : []}
      place={place}
    />
  ));
  return (
    <>
      {lists}
      {tries.length > 1 && (
        <p class="hint">A step that takes the result of an earlier try completes without running.</p>
      )}
    </>
  );
}

interface StepsProps extends Pick<ListedRequest, 'lanes' | 'sends'> {
  title: string;
  place: RunPlace;
}

function StepsOfTry({ title, lanes, sends, place }: StepsProps) {
  if (!lanes.length && !sends.length) return null;
  return (
    <div>
      <h3>{title}</h3>
      <ul class="request-steps">
        {lanes.map((lane) => {
          const target = targetOf(lane.intent);
          return (
            <li key={lane.kind + lane.entry}>
              <a href={placeHref({ ...place, step: lane.entry })}>
                {lane.kind === 'undo' && 'Undo '}
                {lane.name}
              </a>
              <Badge {...laneStatus(lane)} />
              <span class="faint">{formatDuration((lane.to ?? now.value) - lane.from)}</span>
              {target && <RunLink id={target.run_id} />}
            </li>
          );
        })}
        {sends.map((target, index) => (
          <li key={index}>
            <span>
              Request {target.request} sent to <RunLink id={target.run_id} /> {delayText(target)}
            </span>
          </li>
        ))}
      </ul>
    </div>
  );
}
