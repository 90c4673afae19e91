/** What is broken: a row for each cause of errors, with the way to its runs and what can be done for all of them. */
import { permits } from '../api/session';
import { CAUSES_SHOWN, type Causes } from '../api/use-causes';
import { beganWithBuild, type Cause, type Healed } from '../lib/cluster/causes';
import { workflowHref } from '../lib/cluster/versions';
import { capitalize, formatNumber, joined, plural, sum } from '../lib/format/text';
import { href } from '../lib/links/base-path';
import { runsOf } from '../lib/lists/bulk';
import { type Filters, runsHref } from '../lib/lists/filters';
import { lacksOnlyOutput } from '../lib/run/attempts';
import { lossesText } from '../lib/run/losses';
import { Affected } from './affected';
import { Icon } from './badge';
import { confirmForAll } from './bulk-actions';
import { Button } from './button';
import { MarkButtons } from './cause-marks';
import { RetrySends } from './dead-letters';
import { LogsOfLastFailure } from './logs-link';
import { Ago, ClockTime, Until } from './time';

export function CauseRows({ causes: { current, healed, isComplete } }: { causes: Causes }) {
  const more = current.slice(CAUSES_SHOWN);
  if (!current.length && !healed.length) return null;
  return (
    <ul class="causes" aria-label="Causes of errors">
      {current.slice(0, CAUSES_SHOWN).map((cause) => (
        <BrokenRow key={cause.cause} cause={cause} isComplete={isComplete} />
      ))}
      {more.length > 0 && (
        <li>
          <a href={href('/errors')}>
            {plural(more.length, 'more cause')} with {plural(sum(more.map(({ count }) => count)), 'run')}
          </a>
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
          <Beginning cause={cause} />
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
        <LogsOfLastFailure id={cause.example} step={cause.step} />
        {cause.dead_letters > 0 && permits('operator', cause.workflow) && <RetrySends cause={cause.cause} />}
        {retrying > 0 && offer('retry', { activity: 'retrying' })}
        {retrying > 0 && offer('pause', { activity: 'retrying' })}
        {!retrying && paused > 0 && !lacksOnlyOutput(cause.message) && offer('resume', { status: 'paused' })}
        {!retrying && failed > 0 && offer('restart', { status: 'failed' })}
        <MarkButtons cause={cause} />
      </div>
    </li>
  );
}

/** `since build 4f2a1c arrived at 14:12`, or `since 16:40, with build 4f2a1c`. */
function Beginning({ cause }: { cause: Cause }) {
  const { workflow, first, build, build_arrived, quarantined } = cause;
  // Without a build, nodes do not know when a run was quarantined.
  if (quarantined && !build) return null;
  const link = build && (
    <a class="name" href={workflowHref(workflow)}>
      build {build}
    </a>
  );
  if (build_arrived && beganWithBuild(cause)) {
    return (
      <>
        {' '}
        · since {link} arrived at <ClockTime at={build_arrived} />
      </>
    );
  }
  return (
    <>
      {' '}
      · since <ClockTime at={first} />
      {link && <>, with {link}</>}
    </>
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
