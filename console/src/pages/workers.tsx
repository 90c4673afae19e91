/** Workers with their current work, and queues with the work that waits in them. */

import { change } from '../api/client';
import { isWorkerChange } from '../api/refresh';
import { permits } from '../api/session';
import type { Queue, Worker } from '../api/types';
import { useRead } from '../api/use-read';
import { Badge } from '../components/badge';
import { Dialog, DialogButton } from '../components/dialog';
import { Loaded } from '../components/loaded';
import { perform } from '../components/notice';
import { PageHeader } from '../components/page-header';
import { RunLink } from '../components/run-table';
import { Section } from '../components/section';
import { type Column, Table } from '../components/table';
import { Ago, Duration } from '../components/time';
import { OrUnknown } from '../components/unknown';
import {
  capacityOfQueue,
  capacityOfWorker,
  isFull,
  joinQueues,
  joinWorkers,
  largestTenants,
} from '../lib/cluster/workers';
import { formatNumber, listOf, plural, sum, toNumber } from '../lib/format/text';
import { runsHref } from '../lib/lists/filters';

const INTERVAL_MS = 3_000;
const WORK_LABELS = { run: 'running workflow code of', step: 'running a step of', undo: 'undoing a step of' };

const QUEUE_COLUMNS: Column<Queue>[] = [
  {
    name: 'Queue',
    cell: (queue) => (
      <>
        {queue.name} {isFull(queue) && <Badge icon="alert" tone="retrying" label="Full" />}
        {largestTenants(queue).map(({ tenant, depth }) => (
          <p key={tenant} class="faint">
            {formatNumber(depth)} of <a href={runsHref({ tenant })}>tenant {tenant}</a>
          </p>
        ))}
      </>
    ),
  },
  {
    name: 'Waiting',
    kind: 'number',
    cell: ({ depth, local_steps }) => (
      <>
        {formatNumber(depth)}
        {toNumber(local_steps) > 0 && (
          <p class="faint" title="More workers do not help these steps.">
            {formatNumber(local_steps)} for their own worker
          </p>
        )}
      </>
    ),
  },
  {
    name: 'Longest wait',
    kind: 'number',
    cell: ({ oldest_ready }) => (oldest_ready ? <Duration from={oldest_ready} /> : '–'),
  },
  {
    name: 'At limits',
    kind: 'number',
    // A leader reports both numbers, or neither.
    cell: (queue) => <OrUnknown>{queue.places_in_use && formatNumber(queue.steps_at_limits)}</OrUnknown>,
  },
  {
    name: 'Workers',
    kind: 'number',
    cell: ({ workers }) => workers || <Badge icon="alert" tone="attention" label="No worker" />,
  },
  {
    name: 'In use',
    kind: 'number',
    cell: ({ places_in_use }) => <OrUnknown>{places_in_use && formatNumber(places_in_use)}</OrUnknown>,
  },
  { name: 'Capacity', kind: 'number', cell: capacityOfQueue },
];

const WORKER_COLUMNS: Column<Worker>[] = [
  { name: 'Status', cell: (worker) => <WorkerStatus worker={worker} /> },
  {
    name: 'Worker',
    kind: 'whole',
    cell: ({ name, queue, build }) => (
      <>
        {name}
        <p class="faint">queue {queue}</p>
        {build && (
          <p class="faint build" title={build}>
            build {build}
          </p>
        )}
      </>
    ),
  },
  {
    name: 'Workflows and steps',
    kind: 'long',
    cell: ({ workflows, steps }) => (
      <>
        {workflows.map(({ name, version }) => `${name}@v${version}`).join(', ')}
        <p class="faint">{steps.join(', ')}</p>
      </>
    ),
  },
  {
    name: 'In progress',
    cell: (worker) => (
      <>
        <CurrentWork worker={worker} />
        {Number(worker.failed_attempts) > 0 && (
          <p class="faint">{plural(Number(worker.failed_attempts), 'failed attempt')}</p>
        )}
        {worker.connected && !worker.leaving && permits('admin') && <DrainButton worker={worker} />}
      </>
    ),
  },
  { name: 'Capacity', kind: 'number', cell: capacityOfWorker },
  {
    name: 'Last heartbeat',
    kind: 'number wide',
    cell: ({ last_beat }) => <OrUnknown>{last_beat && <Ago at={last_beat} />}</OrUnknown>,
  },
  { name: 'Connected', kind: 'number', cell: (worker) => <Ago at={worker.since} /> },
];

export function WorkersPage() {
  const refresh = { on: isWorkerChange, everyMs: INTERVAL_MS };
  const workers = useRead('/workers', {}, refresh);
  const queues = useRead('/queues', {}, refresh);
  return (
    <>
      <PageHeader title="Workers">
        {workers.data && queues.data && summaryOf(workers.data.workers, joinQueues(queues.data.queues))}
      </PageHeader>
      <Section title="Queues">
        <Loaded reading={queues} what="queues">
          {({ queues }) => (
            <Table
              caption="Queues"
              columns={QUEUE_COLUMNS}
              rows={joinQueues(queues)}
              keyOf={(queue) => queue.name}
              empty="No queues yet. They appear when a worker connects."
            />
          )}
        </Loaded>
      </Section>
      <Section title="Workers">
        <Loaded reading={workers} what="workers">
          {({ workers }) => (
            <Table
              caption="Workers"
              columns={WORKER_COLUMNS}
              rows={joinWorkers(workers)}
              keyOf={(worker) => worker.process}
              empty="No workers connected. Runs are kept, and continue when a worker connects."
            />
          )}
        </Loaded>
      </Section>
    </>
  );
}

function summaryOf(workers: Worker[], queues: Queue[]): string {
  const unserved = queues.filter(
    (queue) => queue.workers === 0 && toNumber(queue.depth) + toNumber(queue.steps_at_limits) > 0,
  );
  if (unserved.length)
    return `Work is waiting on queue ${listOf(unserved.map((q) => q.name))}, but there is no worker`;
  const processes = new Set(workers.filter((w) => w.connected).map((w) => w.process)).size;
  const queued = sum(queues.map((queue) => toNumber(queue.depth)));
  return `${plural(processes, 'worker')} connected · ${formatNumber(queued)} queued`;
}

function WorkerStatus({ worker }: { worker: Worker }) {
  if (worker.leaving) return <Badge icon="pause" tone="neutral" label="Draining" />;
  if (!worker.connected) return <Badge icon="alert" tone="error" label="Disconnected" />;
  if (worker.stalled) return <Badge icon="alert" tone="error" label="Stalled" />;
  if (worker.failing) return <Badge icon="alert" tone="error" label="Failing" />;
  if (worker.failing_steps.length) {
    return <Badge icon="alert" tone="error" label={`Failing at ${worker.failing_steps.join(', ')}`} />;
  }
  return <Badge label="Connected" />;
}

function CurrentWork({ worker: { holding, attempts, holds } }: { worker: Worker }) {
  const usage = typeof attempts === 'number' ? plural(attempts, 'attempt') : plural(holding, 'lease');
  if (!holding) return <span class="faint">{usage}</span>;
  return (
    <details>
      <summary>{usage}</summary>
      <ul>
        {holds.map((work) => (
          <li key={`${work.run_id} ${work.fence}`}>
            {WORK_LABELS[work.kind]} <RunLink id={work.run_id} />
          </li>
        ))}
        {holding > holds.length && <li>{formatNumber(holding - holds.length)} more</li>}
      </ul>
    </details>
  );
}

function DrainButton({ worker: { name, process } }: { worker: Worker }) {
  const drain = () =>
    perform(
      `drain ${name}`,
      () => change('post', '/workers/{id}/drain', { id: process }),
      () => `Draining ${name}. It finishes its work, then exits.`,
    );
  return (
    <DialogButton
      dialog={
        <Dialog title={`Drain ${name}?`} action="Drain" isDangerous onSubmit={drain}>
          <p>The worker finishes its current work, accepts nothing new, and then exits.</p>
        </Dialog>
      }
    >
      Drain…
    </DialogButton>
  );
}
