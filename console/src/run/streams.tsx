/** The streams of a run, live. Only the chosen one is read. */
import { useEffect, useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import { ApiError } from '../api/client';
import { isAbout } from '../api/refresh';
import { seesPayloads } from '../api/session';
import { followStream, type StreamState, UNREAD } from '../api/streams';
import type { Run, StreamInfo } from '../api/types';
import { useRead } from '../api/use-read';
import { Badge } from '../components/badge';
import { Button } from '../components/button';
import { Loading } from '../components/loaded';
import { Payload } from '../components/payload';
import { Section } from '../components/section';
import { useInterval } from '../components/use-interval';
import type { BadgeStyle } from '../lib/format/status';
import { formatSize, plural } from '../lib/format/text';
import { formatMoment, formatTime } from '../lib/format/time';
import { placeHref } from '../lib/links/run-link';
import { attemptedIn, isInProgress } from '../lib/run/attempts';
import { type Passage, passagesOf } from '../lib/run/transcript';
import '../style/streams.css';

/** No event says that a step has begun a stream. */
const LIST_INTERVAL_MS = 1_000;
/** A reader who is this near to the end is taken along as the stream grows. */
const AT_END_PX = 24;
const NOT_FOUND = 'HF3003';

const PHASES: Partial<Record<StreamState['phase'], BadgeStyle>> = {
  live: { label: 'live', icon: 'play', tone: 'active' },
  reconnecting: { label: 'reconnecting', icon: 'retry', tone: 'retrying' },
  ended: { label: 'ended', icon: 'check', tone: 'neutral' },
};

export function Streams({ run }: { run: Run }) {
  const { data, error, refresh } = useRead('/runs/{id}/streams', { id: run.id }, { on: isAbout(run.id) });
  useInterval(!error && attemptedIn(run).some(isInProgress), LIST_INTERVAL_MS, refresh);
  const streams = data?.streams ?? [];
  // The first stream stays chosen when one with an earlier name begins.
  const [chosen, setChosen] = useState<string>();
  const name = (streams.find((stream) => stream.name === chosen) ?? streams[0])?.name;
  useEffect(() => setChosen(name), [name]);
  if (!name) return isFault(error) ? <p class="error">Could not load the streams: {error.message}</p> : null;
  if (!seesPayloads(run.workflow)) return <HiddenStreams streams={streams} />;
  return (
    <Section
      title="Streams"
      aside={
        <div class="stream-names" role="group" aria-label="Streams">
          {streams.map((stream) => (
            <Button
              key={stream.name}
              aria-pressed={stream.name === name}
              onClick={() => setChosen(stream.name)}
            >
              {stream.name}
            </Button>
          ))}
        </div>
      }
    >
      <Stream key={name} id={run.id} name={name} />
    </Section>
  );
}

/** The rest of the page reports a lost connection and a deleted run. */
function isFault(error: Error | undefined): error is ApiError {
  return error instanceof ApiError && !error.isRetryable && error.code !== NOT_FOUND;
}

function HiddenStreams({ streams }: { streams: StreamInfo[] }) {
  return (
    <Section title="Streams">
      <ul class="lines">
        {streams.map(({ name, batches, bytes }) => (
          <li key={name}>
            <span>{name}</span>
            <span class="faint">
              {plural(batches, 'batch', 'batches')} · {formatSize(bytes)}
            </span>
          </li>
        ))}
      </ul>
      <p class="hint">Your role does not permit to see payloads.</p>
    </Section>
  );
}

function Stream({ id, name }: { id: string; name: string }) {
  const [{ transcript, phase, isTruncated, error }, setState] = useState(UNREAD);
  useEffect(() => {
    const left = new AbortController();
    followStream({ id, name }, left.signal, setState);
    return () => left.abort();
  }, [id, name]);
  const passages = useMemo(() => passagesOf(transcript), [transcript]);
  const { element, onScroll } = useScrollToEnd(transcript);
  const badge = PHASES[phase];
  return (
    <>
      <div
        ref={element}
        class="stream"
        role="region"
        aria-label={`Stream ${name}`}
        // biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard has to scroll a long stream
        tabIndex={0}
        onScroll={onScroll}
      >
        {phase === 'loading' && <Loading what={`stream ${name}`} />}
        {passages.map((passage) => (
          <PassageView key={passage.key} id={id} passage={passage} />
        ))}
      </div>
      <p class="stream-state hint" role="status">
        {badge && <Badge {...badge} />}
        {isTruncated && <span>The beginning is deleted, because a run keeps only its newest pieces.</span>}
        {transcript.isCut && <span>This page shows only the newest pieces.</span>}
      </p>
      {error && (
        <p class="error">
          Could not read stream {name}: {error}
        </p>
      )}
    </>
  );
}

/** Keeps the end of growing content in view, unless the user has scrolled up. */
function useScrollToEnd(content: unknown) {
  const element = useRef<HTMLDivElement>(null);
  const isAtEnd = useRef(true);
  useLayoutEffect(() => {
    if (isAtEnd.current) element.current?.scrollTo({ top: element.current.scrollHeight });
  }, [content]);
  const onScroll = () => {
    const { scrollHeight = 0, scrollTop = 0, clientHeight = 0 } = element.current ?? {};
    isAtEnd.current = scrollHeight - scrollTop - clientHeight <= AT_END_PX;
  };
  return { element, onScroll };
}

function PassageView({
  id,
  passage: { step, entry, at, isRepeated, parts },
}: {
  id: string;
  passage: Passage;
}) {
  return (
    <div class="passage">
      <p class="hint">
        {entry === null ? (
          <span>workflow</span>
        ) : (
          <a href={placeHref({ id, step: entry })}>{`${step} #${entry}`}</a>
        )}
        <time dateTime={at} title={formatMoment(at)}>
          {formatTime(at, false)}
        </time>
        {isRepeated && <span>The attempt was repeated, so its earlier pieces are removed.</span>}
      </p>
      <div>
        {parts.map(({ key, value }) =>
          typeof value === 'string' ? (
            <p key={key} class="stream-text">
              {value}
            </p>
          ) : (
            <Payload key={key} value={value} what="the piece" />
          ),
        )}
      </div>
    </div>
  );
}
