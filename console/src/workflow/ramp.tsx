/** A slider for the share of new runs that use another version than the default one. */
import { useState } from 'preact/hooks';
import { refreshReads } from '../api/cached-read';
import { change } from '../api/client';
import type { Workflow } from '../api/types';
import { perform } from '../components/notice';
import { Section } from '../components/section';
import { describeShares } from '../lib/cluster/versions';
import { useVersionChoice } from './version-choice';

type Shares = Pick<Workflow, 'current' | 'ramp'>;

export function Ramp({ workflow }: { workflow: Workflow }) {
  const { current, ramp, versions } = workflow;
  const others = versions.filter(({ version }) => version !== current && version !== ramp?.version);
  const [version, choice] = useVersionChoice('Ramp up', ramp ? [ramp, ...others] : others);
  return (
    <Section title="New runs" aside={choice}>
      {version ? (
        <Slider workflow={workflow} version={version} />
      ) : (
        <p class="faint">
          Once a worker registers another version, you can give it a share of the new runs here.
        </p>
      )}
    </Section>
  );
}

function Slider({ workflow, version }: { workflow: Workflow; version: number }) {
  const { name, current, ramp } = workflow;
  // What the user has chosen holds until the shares or the version change.
  const basis = `${describeShares(workflow)} ${version}`;
  const [draft, setDraft] = useState<{ basis: string; percent: number }>();
  if (draft && draft.basis !== basis) setDraft(undefined);
  const percent = draft?.percent ?? (ramp?.version === version ? ramp.percent : 0);
  const wanted: Shares = {
    current: percent === 100 ? version : current,
    ramp: percent % 100 ? { version, percent } : null,
  };
  const apply = (event: SubmitEvent) => {
    event.preventDefault();
    setShares(name, wanted, workflow);
  };
  const isServed = workflow.versions.some((other) => other.version === version && other.served);
  return (
    <form class="prose" onSubmit={apply}>
      <div class="spread">
        <label for="share">Share of v{version}</label>
        <input
          id="share"
          type="range"
          value={percent}
          aria-valuetext={`${percent}%`}
          onInput={(event) => setDraft({ basis, percent: event.currentTarget.valueAsNumber })}
        />
        <strong class="number">{percent}%</strong>
        <button type="submit">Apply</button>
      </div>
      <p>
        {describeShares(wanted) !== describeShares(workflow) && <strong>Not applied yet: </strong>}
        {describeShares(wanted)}. Open runs keep their version. Entities change it with their next request.
      </p>
      {percent > 0 && !isServed && (
        <p class="warning">No worker has v{version}, so its runs would wait for one.</p>
      )}
    </form>
  );
}

function setShares(name: string, wanted: Shares, before: Shares) {
  const send = async ({ current, ramp } = wanted) => {
    // Setting the default version ends a ramp.
    if (!ramp || current !== before.current) await change('put', '/workflows/{name}', { name }, { current });
    if (ramp) await change('put', '/workflows/{name}/ramp', { name }, ramp);
  };
  const revert = { label: 'Revert', run: () => setShares(name, before, wanted) };
  perform('change the shares', send, () => `${describeShares(wanted)}.`, revert).finally(refreshReads);
}
