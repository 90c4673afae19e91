/** Names runs, and says why code does not fit them. Long lists begin with their first entries. */
import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import type { Staying } from '../api/deploys';
import { Button } from '../components/button';
import { RunLink } from '../components/run-table';
import { capitalize, formatNumber } from '../lib/format/text';

const SHOWN_FIRST = 12;
const SHOWN_MORE = 200;

/** Runs with the same reason stand together. */
export function Reasons({ runs }: { runs: Staying[] }) {
  return (
    <First of={[...new Set(runs.map(({ why }) => why))]}>
      {(why) => (
        <div key={why}>
          <p>{capitalize(why)}</p>
          <RunNames runs={runs.filter((run) => run.why === why)} />
        </div>
      )}
    </First>
  );
}

export function RunNames({ runs }: { runs: { id: string }[] }) {
  return (
    <p class="run-facts">
      <First of={runs}>{({ id }) => <RunLink key={id} id={id} />}</First>
    </p>
  );
}

function First<T>({ of, children }: { of: T[]; children: (entry: T) => ComponentChildren }) {
  const [shown, setShown] = useState(SHOWN_FIRST);
  return (
    <>
      {of.slice(0, shown).map(children)}
      {of.length > shown && (
        <Button class="quiet" onClick={() => setShown(shown + SHOWN_MORE)}>
          and {formatNumber(of.length - shown)} more
        </Button>
      )}
    </>
  );
}
