/** One schedule: its next times, what became of the last ones, and the possible actions. */

import { useState } from 'preact/hooks';
import { useLocation, useRoute } from 'preact-iso/router';
import { refreshReads } from '../api/cached-read';
import { change } from '../api/client';
import { SCHEDULES } from '../api/refresh';
import type { Schedule } from '../api/types';
import { useRead } from '../api/use-read';
import { Badge, StatusBadge } from '../components/badge';
import { Button } from '../components/button';
import { CommonFacts, DetailHead, DetailPage } from '../components/detail';
import { Dialog, DialogButton } from '../components/dialog';
import { TextField, textOf } from '../components/fields';
import { perform } from '../components/notice';
import { pause, resume } from '../components/pause';
import { Payload } from '../components/payload';
import { RunLink } from '../components/run-table';
import { EditScheduleDialog } from '../components/schedule-dialogs';
import { Section } from '../components/section';
import { type Column, Table } from '../components/table';
import { Ago, Until } from '../components/time';
import { capitalize, joined, plural } from '../lib/format/text';
import { formatApiDuration, formatScheduled } from '../lib/format/time';
import { href } from '../lib/links/base-path';
import { runsHref } from '../lib/lists/filters';
import { OVERLAP_LABELS, REASONS, timesOf } from '../lib/schedules/schedules';
import { ScheduleStatus } from './schedules';

export function SchedulePage() {
  const name = useRoute().params.name?.trim() ?? ''; // see `pathWith`
  return <ScheduleByName key={name} name={name} />;
}

function ScheduleByName({ name }: { name: string }) {
  const schedule = useRead('/schedules/{name}', { name }, SCHEDULES);
  return (
    <DetailPage
      id={name}
      summary={schedule.data && summaryOf(schedule.data)}
      reading={schedule}
      list={{ path: '/schedules', name: 'Schedules' }}
      alternative={<a href={href('/schedules')}>Show all schedules</a>}
    >
      {(data) => <ScheduleDetails schedule={data} />}
    </DetailPage>
  );
}

function summaryOf(schedule: Schedule): string {
  const { waiting, pause_reason } = schedule;
  return joined([
    capitalize(timesOf(schedule)),
    pause_reason && `paused: ${pause_reason}`,
    waiting > 0 && `${plural(waiting, 'run')} waiting for an earlier one`,
  ]);
}

const RECENT_COLUMNS: Column<Schedule['recent'][number]>[] = [
  {
    name: 'Result',
    cell: ({ outcome, run_status }) => {
      if (run_status) return <StatusBadge status={run_status} />;
      if (outcome !== 'started') return <Badge icon="cross" tone="neutral" label="Not started" />;
      return <Badge icon="play-outline" tone="neutral" label="Started, result not kept" />;
    },
  },
  {
    name: 'Run',
    kind: 'long',
    cell: ({ run, outcome, superseded }) =>
      outcome === 'started' ? <RunLink id={run} /> : REASONS[superseded ? 'superseded' : outcome],
  },
  { name: 'Time', kind: 'number', cell: ({ time }) => <Ago at={time} /> },
];

function ScheduleDetails({ schedule }: { schedule: Schedule }) {
  const { next, recent, input } = schedule;
  return (
    <>
      <DetailHead
        workflow={schedule.workflow}
        facts={<Facts schedule={schedule} />}
        actions={<Actions schedule={schedule} />}
      />
      <div class="columns even">
        <Section title="Last times">
          <Table
            caption="Last times"
            columns={RECENT_COLUMNS}
            rows={recent}
            keyOf={(past) => recent.indexOf(past)}
            empty="None of its times has passed yet."
          />
        </Section>
        <div>
          <Section title="Next times">
            {next.length ? (
              <ul class="lines">
                {next.map((time) => (
                  <li key={time}>
                    <time dateTime={time}>{formatScheduled(time)}</time>
                    <Until at={time} />
                  </li>
                ))}
              </ul>
            ) : (
              <p class="empty">None while the schedule is paused.</p>
            )}
          </Section>
          <Section title="Input">
            <Payload value={input} what="Input" />
          </Section>
        </div>
      </div>
    </>
  );
}

function Facts({ schedule }: { schedule: Schedule }) {
  const { workflow, overlap, catch_up, jitter, timeout } = schedule;
  return (
    <>
      <ScheduleStatus schedule={schedule} />
      <a href={runsHref({ workflow })}>{workflow}</a>
      <span>while a run is open: {OVERLAP_LABELS[overlap].toLowerCase()}</span>
      <span>starts up to {formatApiDuration(catch_up)} late</span>
      {jitter && <span>random delay up to {formatApiDuration(jitter)}</span>}
      {timeout && <span>timeout {formatApiDuration(timeout)}</span>}
      <CommonFacts of={schedule} />
    </>
  );
}

function changeSchedule(name: string, action: 'pause' | 'resume', body?: { reason: string }) {
  return change('post', `/schedules/{name}/${action}`, { name }, body);
}

function startNow(name: string) {
  // The time is part of the ID, so a request that is sent again starts no second run.
  const at = new Date().toISOString();
  perform(
    `start a run of ${name}`,
    () => change('post', '/schedules/{name}/trigger', { name }, { at }),
    ({ runs }) => `Requested ${runs[0]}.`,
  ).finally(refreshReads);
}

function Actions({ schedule }: { schedule: Schedule }) {
  const { name, paused } = schedule;
  return (
    <>
      <DialogButton dialog={<EditScheduleDialog schedule={schedule} />}>Edit…</DialogButton>
      <Button onClick={() => startNow(name)}>Start run now</Button>
      <DialogButton dialog={<PastTimesDialog name={name} />}>Start past times…</DialogButton>
      {paused ? (
        <Button class="primary" onClick={() => resume(name, changeSchedule)}>
          Resume
        </Button>
      ) : (
        <Button onClick={() => pause(name, changeSchedule)}>Pause</Button>
      )}
      <DialogButton dialog={<DeleteDialog name={name} />}>Delete…</DialogButton>
    </>
  );
}

/** Finds the runs that the times stand for, and starts them once they have been shown. */
function PastTimesDialog({ name }: { name: string }) {
  const [found, setFound] = useState<string[]>();
  const submit = async (form: FormData) => {
    const time = (field: string) => new Date(textOf(form, field)).toISOString();
    const range = { from: time('from'), to: time('to') };
    const send = (dry_run: boolean) =>
      change('post', '/schedules/{name}/backfill', { name }, { ...range, dry_run });
    if (found) {
      return perform(
        `start past times of ${name}`,
        () => send(false),
        () => `Requested ${plural(found.length, 'run')}.`,
      ).finally(refreshReads);
    }
    const find = async () => {
      const { runs, existing } = await send(true);
      const missing = runs.filter((run) => !existing.some(({ id }) => id === run));
      if (missing.length) setFound(missing);
      return missing.length;
    };
    await perform(`find past times of ${name}`, find, (count) => `${plural(count, 'run')} to start`);
    return false;
  };
  const timeIn = (run = '') => formatScheduled(run.slice(run.lastIndexOf('/') + 1));
  const discard = () => setFound(undefined);
  return (
    <Dialog
      title={`Start past times of ${name}`}
      action={found ? `Start ${plural(found.length, 'run')}` : 'Find runs'}
      onSubmit={submit}
    >
      <p>Each time in this range starts a run, unless it has one. At most 1,000 runs.</p>
      <TextField name="from" label="From" type="datetime-local" required onInput={discard} />
      <TextField
        name="to"
        label="To"
        type="datetime-local"
        required
        onInput={discard}
        hint={
          found
            ? `First time: ${timeIn(found[0])}. Last time: ${timeIn(found.at(-1))}.`
            : 'On the clock of this computer.'
        }
      />
    </Dialog>
  );
}

function DeleteDialog({ name }: { name: string }) {
  const { route } = useLocation();
  const remove = async () => {
    const isDeleted = await perform(
      `delete ${name}`,
      () => change('delete', '/schedules/{name}', { name }),
      () => `Deleted schedule ${name}.`,
    );
    if (isDeleted) route(href('/schedules'));
    return isDeleted;
  };
  return (
    <Dialog title={`Delete ${name}?`} action="Delete" isDangerous onSubmit={remove}>
      <p>It starts no more runs, and drops those that wait for an earlier one. Open runs continue.</p>
    </Dialog>
  );
}
