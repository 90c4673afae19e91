/** What is broken: a row for each cause of errors, with the way to its runs and what can be done for all of them. */
import { permits } from '../api/session';
import { CAUSES_SHOWN, type Causes } from '../api/use-causes';
import type { Cause, Healed } from '../lib/cluster/causes';
import { capitalize, formatNumber, joined, plural } from '../lib/format/text';
import { formatMoment } from '../lib/format/time';
import { href } from '../lib/links/base-path';
import { runsOf } from '../lib/lists/bulk';
import { type Filters, runsHref } from '../lib/lists/filters';
import { lacksOnlyOutput } from '../lib/run/attempts';
import { lossesText } from '../lib/run/losses';
import { Affected } from './affected';
import { Icon } from './badge';
import { confirmForAll } from './bulk-actions';
import { Button } from './button';
import { RetrySends } from './dead-letters';
import { Ago, Until } from './time';

export function CauseRows({ causes: { current, healed, isComplete } }: { causes: Causes }) {
  // Runs that failed for good do not keep a row red once the others have continued.
  const broken = current.filter(
    ({ cause, open }) => open || !healed.some((row) => row.cause.cause === cause),
  );
  const more = broken.length - CAUSES_SHOWN;
  if (!broken.length && !healed.length) return null;
  return (
    <ul class="causes" aria-label="Causes of errors">
      {broken.slice(0, CAUSES_SHOWN).map((cause) => (
        <BrokenRow key={cause.cause} cause={cause} isComplete={isComplete} />
      ))}
      {more > 0 && (
        <li>
          <a href={href('/errors')}>{plural(more, 'more cause')}</a>
        </li>
      )}
      {healed.map((row) => (
        <HealedRow key={`healed ${row.cause.cause}`} healed={row} />
      ))}
    </ul>
  );
}

function BrokenRow({ cause, isComplete }: { cause: Cause; isComplete: boolean }) {
  const { retrying, paused, failed, open, next_try } = cause;
  const offer = (action: Parameters<typeof confirmForAll>[0], filters: Filters) =>
    permits('operator', cause.workflow) && (
      <Button onClick={() => confirmForAll(action, { cause: cause.cause, ...filters })}>
        {capitalize(action)} all
      </Button>
    );
  return (
    <li class={`tone-${retrying ? 'retrying' : open ? 'attention' : 'error'}`}>
      <Icon name="cross" />
      <div>
        <CauseName cause={cause} />
        <p>
          {!isComplete && 'At least '}
          <strong>{runsOf(cause.count, cause.workflow)}</strong> {statesOf(cause)}
          {/* Nodes do not know when a run was quarantined. */}
          {!cause.quarantined && (
            <>
              {' '}
              · since <Since at={cause.first} />
            </>
          )}
          {retrying > 0 && <> · next try {next_try ? <Until at={next_try} /> : 'now'}</>}
          {!open && (
            <>
              {' '}
              · last <Ago at={cause.last} />
            </>
          )}
        </p>
        <Affected cause={cause.cause} count={cause.count} />
      </div>
      <div class="buttons">
        <a data-row href={runsHref({ cause: cause.cause })}>
          View runs
        </a>
        {cause.dead_letters > 0 && permits('operator', cause.workflow) && <RetrySends cause={cause.cause} />}
        {retrying > 0 && offer('retry', { activity: 'retrying' })}
        {retrying > 0 && offer('pause', { activity: 'retrying' })}
        {!retrying && paused > 0 && !lacksOnlyOutput(cause.message) && offer('resume', { status: 'paused' })}
        {!retrying && failed > 0 && offer('restart', { status: 'failed' })}
      </div>
    </li>
  );
}

function HealedRow({ healed: { cause, continued, stopped, isPartial } }: { healed: Healed }) {
  return (
    <li class="tone-success">
      <Icon name="check" />
      <div>
        <CauseName cause={cause} />
        <p>
          {isPartial && 'At least '}
          <strong>{runsOf(continued, cause.workflow)} continued</strong>
          {stopped > 0 && `, ${formatNumber(stopped)} did not`}
        </p>
      </div>
    </li>
  );
}

function CauseName({ cause: { step, code, message } }: { cause: Cause }) {
  return (
    <p class="clamped">
      <strong>{step ?? 'workflow code'}</strong> · {code && <code>{code}</code>} {message}
    </p>
  );
}

/** `retrying` if that is true of all runs of a cause, and otherwise `(6 retrying · 2 failed)`. */
export function statesOf(cause: Omit<Cause, 'cause'>): string {
  if (lossesText(cause)) return `with ${lossesText(cause)}`;
  const { count, retrying, paused, quarantined, failed } = cause;
  const undoing = count - retrying - paused - quarantined - failed;
  const states = Object.entries({ retrying, paused, quarantined, undoing, failed });
  const only = states.find(([, runs]) => runs === count);
  return (
    only?.[0] ?? `(${joined(states.map(([state, runs]) => runs > 0 && `${formatNumber(runs)} ${state}`))})`
  );
}

/** `13:07`, with the day if it is not today. */
function Since({ at }: { at: string }) {
  const date = new Date(at);
  const isToday = date.toDateString() === new Date().toDateString();
  const day = isToday ? {} : ({ day: 'numeric', month: 'short' } as const);
  return (
    <time dateTime={at} title={formatMoment(at)}>
      {date.toLocaleString('en-GB', { ...day, hour: '2-digit', minute: '2-digit' })}
    </time>
  );
}
