/** One run: its status and the reason for it, the possible actions, and everything that happened. */

import { useState } from 'preact/hooks';
import { useRoute } from 'preact-iso/router';
import { isAbout } from '../api/refresh';
import type { JournalRow, Run } from '../api/types';
import { type RunEvents, useJournal, useRunEvents } from '../api/use-journal';
import { useRead } from '../api/use-read';
import { useReopenedChildren } from '../api/use-reopened-children';
import { ApprovalCard } from '../components/approval';
import { useApprovals } from '../components/attention';
import { StatusBadge } from '../components/badge';
import { CopyButton } from '../components/copy-button';
import { CommonFacts, DetailHead, DetailPage } from '../components/detail';
import { DialogButton } from '../components/dialog';
import { Loading } from '../components/loaded';
import { LongText } from '../components/long-text';
import { RunLink, RunsSection } from '../components/run-table';
import { Section } from '../components/section';
import { Ago, Duration, Until } from '../components/time';
import { useInterval } from '../components/use-interval';
import { versionOf } from '../lib/cluster/versions';
import { isEnded, shownStatus, statusStyle } from '../lib/format/status';
import { capitalize, failureText, joined, plural } from '../lib/format/text';
import { placeFrom, placeHref, type RunPlace } from '../lib/links/run-link';
import { runsHref } from '../lib/lists/filters';
import { attemptedIn } from '../lib/run/attempts';
import { answerText, journalContext } from '../lib/run/journal';
import { requestsOf } from '../lib/run/request-history';
import { scheduleHref, scheduleOf } from '../lib/schedules/schedules';
import { lanesOf, markersOf } from '../lib/timeline/timeline';
import { undoneEntries } from '../lib/timeline/undone';
import { Actions } from '../run/actions';
import { DelayedRequests } from '../run/delayed-requests';
import { ExportDialog } from '../run/export';
import { Failures } from '../run/failures';
import { JournalSection } from '../run/journal';
import { Losses } from '../run/losses';
import { OpenRequests } from '../run/open-requests';
import { Payloads } from '../run/payloads';
import { Pending } from '../run/pending';
import { Requests } from '../run/requests';
import { SecondTry } from '../run/second-try';
import { State } from '../run/state';
import { StepPanel } from '../run/step-panel';
import { Streams } from '../run/streams';
import { Timeline } from '../run/timeline';
import { Undos } from '../run/undos';
import { Warnings } from '../run/warnings';

/** No event says that the durations in the explanation have grown, or that a request is queued for a busy run. */
const REFRESH_INTERVAL_MS = 10_000;
const ROWS_WITH_ANSWERS_MAX = 200;
/** The timeline needs more rows of the journal than people read. */
const [ROWS_SHOWN, ROWS_READ] = [200, 5_000];
const MORE_ROWS_FACTOR = 5;
/** The timeline has all requests to other runs. */
const AWAITED_SHOWN_MAX = 3;

export function RunPage() {
  const { params, query } = useRoute();
  const id = params.id?.trim() ?? ''; // see `pathWith`
  return <RunById key={id} {...placeFrom(id, query)} />;
}

function RunById({ id, generation, step }: RunPlace) {
  const on = isAbout(id);
  const events = useRunEvents(id);
  const params = { id, input: true, without_large: true };
  const current = useRead('/runs/{id}', params, { on });
  const isEarlier = !!generation && !!current.data && generation !== current.data.generation;
  const earlier = useRead(isEarlier ? '/runs/{id}' : null, { ...params, generation });
  const explanation = useRead('/runs/{id}/explain', { id }, { on, everyMs: REFRESH_INTERVAL_MS });
  useInterval(!!current.data && !isEnded(current.data.status), REFRESH_INTERVAL_MS, current.refresh);
  const run = isEarlier ? earlier : current;
  const sentence = isEarlier ? earlier.data && endOf(earlier.data) : explanation.data?.sentence;
  const place = { id, step, generation: isEarlier ? generation : undefined };
  const toCurrent = <a href={placeHref({ id })}>Open the current generation</a>;
  return (
    <DetailPage
      id={id}
      title={run.data && `${id} ${statusStyle(shownStatus(run.data)).label}`}
      name={<span class="id">{id}</span>}
      summary={<LongText text={capitalize(sentence ?? '')} />}
      reading={run}
      list={{ path: '/runs', name: 'Runs' }}
      alternative={isEarlier ? toCurrent : <a href={runsHref({ text: id })}>Search for similar IDs</a>}
      isKept
    >
      {(data) => (
        <>
          {isEarlier && (
            <p class="warning">This is an earlier generation. The run was started again. {toCurrent}</p>
          )}
          <RunDetails key={data.generation} run={data} place={place} allEvents={events} />
        </>
      )}
    </DetailPage>
  );
}

/** Nodes explain only the current generation. */
function endOf({ generation, status, failure, reason }: Run): string {
  const why = failure ? failureText(failure) : reason;
  return joined([`generation ${generation} ${statusStyle(status).label}`, why]);
}

/** One generation of the run. The next one has another journal, so the page begins again. */
function RunDetails({ run, place, allEvents }: { run: Run; place: RunPlace; allEvents: RunEvents }) {
  const [hasPayloads, setHasPayloads] = useState(false);
  const [rowsShown, setRowsShown] = useState(ROWS_SHOWN);
  // The payloads contain the answers of people, so they are also read for those, unless there are too many.
  const needsAnswers = run.answers.length > 0 && run.journal_rows <= ROWS_WITH_ANSWERS_MAX;
  const { rows, events, isCut, refusal } = useJournal(
    run,
    allEvents,
    hasPayloads || needsAnswers,
    Math.max(rowsShown, ROWS_READ),
  );
  const isCurrent = !place.generation;
  const waits = useApprovals(run.id).data?.waits;
  const approvals = (isCurrent && waits) || [];
  const reopened = useReopenedChildren(run.id, rows ?? []);
  const context = journalContext(rows ?? [], run, undoneEntries(rows ?? [], reopened));
  const lanes = lanesOf(rows ?? [], events, run, reopened);
  const hasRequests =
    !!run.entity || run.open_requests?.length > 0 || lanes.some(({ kind }) => kind === 'receive');
  const hasPanel = place.step !== undefined;
  return (
    <>
      <DetailHead
        workflow={run.workflow}
        facts={<Facts run={run} isCurrent={isCurrent} />}
        actions={isCurrent && <Actions run={run} rows={rows} />}
      />
      {approvals.length > 0 && <h2 class="hidden">Pending approvals</h2>}
      {approvals.map((approval) => (
        <ApprovalCard key={approval.signal} approval={approval} />
      ))}
      {isCurrent && <SecondTry run={run} />}
      {isCurrent && <Losses run={run} />}
      {isCurrent && <Streams run={run} />}
      {refusal && <p class="error">Could not load the journal: {refusal}</p>}
      {rows && (rows.length > 0 || !refusal) ? (
        <div class={hasPanel ? 'run-body with-panel' : 'run-body'}>
          <div>
            {hasRequests && isCurrent && <State run={run} rows={rows} />}
            {hasRequests && <Requests run={run} received={requestsOf(rows, lanes, run)} place={place} />}
            <Failures run={run} lanes={lanes} place={place} isCut={isCut} />
            {(!run.entity || lanes.length > 0) && (
              <Timeline
                run={run}
                lanes={lanes}
                markers={markersOf(rows, events, run, context)}
                place={place}
              />
            )}
          </div>
          {hasPanel && (
            <StepPanel key={place.step} run={run} rows={rows} lanes={lanes} place={place} isCut={isCut} />
          )}
          <div>
            <div class="columns even">
              <JournalSection
                rows={rows.slice(-rowsShown)}
                context={context}
                isCut={isCut || rows.length > rowsShown}
                onShowEarlier={() => setRowsShown(rowsShown * MORE_ROWS_FACTOR)}
                hasPayloads={hasPayloads}
                onTogglePayloads={setHasPayloads}
              />
              <div>
                <Pending run={run} />
                <OpenRequests run={run} />
                <DelayedRequests run={run} />
                <Undos run={run} context={context} />
                <Warnings run={run} />
                <Payloads run={run} hasViews={isCurrent} />
                <Answers run={run} rows={rows} />
              </div>
            </div>
            {isCurrent && lanes.some(({ kind }) => kind === 'child') && (
              <RunsSection title="Child runs" query={{ parent: run.id }} />
            )}
          </div>
        </div>
      ) : (
        !refusal && <Loading what="the journal" />
      )}
    </>
  );
}

function Facts({ run, isCurrent }: { run: Run; isCurrent: boolean }) {
  const { id, workflow, version, started, ended, generation, earlier_generation, worker, parent } = run;
  const schedule = scheduleOf(id);
  const awaited = [...new Set(attemptedIn(run).flatMap((step) => step.target_run_id ?? []))];
  return (
    <>
      <StatusBadge status={shownStatus(run)} />
      <a href={runsHref({ workflow, version })}>{versionOf(run)}</a>
      {run.entity && <span>entity</span>}
      {awaited.slice(0, AWAITED_SHOWN_MAX).map((target) => (
        <span key={target}>
          waits for <RunLink id={target} />
        </span>
      ))}
      <span>
        {run.starts ? 'created' : 'started'} <Ago at={started} />
      </span>
      {run.starts ? (
        <span>
          starts <Until at={run.starts} />
        </span>
      ) : (
        <span>
          {ended ? 'took' : 'open for'} <Duration from={started} to={ended} />
        </span>
      )}
      {generation > 1 && <span>generation {generation}</span>}
      {earlier_generation && (
        <a href={placeHref({ id, generation: earlier_generation })}>Open generation {earlier_generation}</a>
      )}
      {worker && <span>worker {worker}</span>}
      {parent && (
        <span>
          child of <RunLink id={parent} />
        </span>
      )}
      {schedule && (
        <span>
          schedule <a href={scheduleHref(schedule)}>{schedule}</a>
        </span>
      )}
      {run.overlap && <span>{overlapText(run.overlap)}</span>}
      {(run.overlap || run.start_count > 1) && <span>{plural(run.start_count, 'start')}</span>}
      <CommonFacts of={run} />
      <CopyButton text={id} what="ID" />
      {/* Viewers have no actions, and may export, too. */}
      <DialogButton class="quiet" isHidden={!isCurrent} dialog={<ExportDialog id={id} workflow={workflow} />}>
        Export…
      </DialogButton>
    </>
  );
}

/** For example "rule collect (up to 100 items, max wait 5s)". */
function overlapText({ rule, quiet, max_items, max_wait }: NonNullable<Run['overlap']>): string {
  const options = [
    quiet && `quiet time ${quiet}`,
    max_items && `up to ${plural(max_items, 'item')}`,
    max_wait && `max wait ${max_wait}`,
  ].filter(Boolean);
  return options.length ? `rule ${rule} (${options.join(', ')})` : `rule ${rule}`;
}

function Answers({ run: { answers }, rows }: { run: Run; rows: JournalRow[] }) {
  if (!answers.length) return null;
  return (
    <Section title="Approvals">
      <ul class="lines">
        {answers.map((answer) => (
          <li key={answer.signal + answer.at}>
            <span>{answerText(answer, rows)}</span>
            <span class="faint">
              {answer.signal} · <Ago at={answer.at} />
            </span>
          </li>
        ))}
      </ul>
    </Section>
  );
}
