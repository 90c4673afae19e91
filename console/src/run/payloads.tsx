/** The input and the output of a run, the views that it published, and what its open steps have saved. */

import { useState } from 'preact/hooks';
import { isAbout } from '../api/refresh';
import type { Run } from '../api/types';
import { useRead } from '../api/use-read';
import { Button } from '../components/button';
import { Loaded } from '../components/loaded';
import { Payload } from '../components/payload';
import { Section } from '../components/section';
import { plural } from '../lib/format/text';

/** The page of a run is read without larger inputs and outputs. */
const LARGE_BYTES = 256 * 1024;

/** Views exist only for the current generation. */
export function Payloads({ run, hasViews }: { run: Run; hasViews: boolean }) {
  const { id, status, open } = run;
  const views = useRead(hasViews ? '/runs/{id}/views' : null, { id }, { on: isAbout(id) }).data?.views ?? [];
  if (run.entity && !views.length && !open.some((step) => step.saved_bytes > 0)) return null;
  return (
    <Section title="Data">
      <dl class="data">
        {!run.entity && <RunEntry run={run} name="Input" part="input" bytes={run.input_bytes} />}
        {views.map((view) => (
          <Entry key={view.name} name={`View ${view.name}`} value={view.value} />
        ))}
        {open
          .filter((step) => step.saved_bytes > 0)
          .map((step) => (
            <Entry key={step.entry} name={`Saved by ${step.name}`} value={step.saved} />
          ))}
        {status === 'completed' && (
          <RunEntry run={run} name="Output" part="output" bytes={run.output_bytes} />
        )}
      </dl>
    </Section>
  );
}

interface RunEntryProps {
  run: Run;
  name: string;
  part: 'input' | 'output';
  bytes: number;
}

/** The input or output of the run. A large one is loaded on request. */
function RunEntry({ run, name, part, bytes }: RunEntryProps) {
  const [isWanted, setIsWanted] = useState(false);
  const isInput = part === 'input';
  const params = { id: run.id, input: isInput, without_output: isInput, generation: run.generation };
  const reading = useRead(isWanted ? '/runs/{id}' : null, params);
  if (bytes <= LARGE_BYTES) return <Entry name={name} value={run[part]} />;
  return (
    <div>
      <dt>{name}</dt>
      <dd>
        {isWanted ? (
          <Loaded reading={reading} what={`the ${part}`}>
            {(whole) => <Payload value={whole[part]} what={name} />}
          </Loaded>
        ) : (
          <>
            {plural(bytes, 'byte')}{' '}
            <Button class="quiet" onClick={() => setIsWanted(true)}>
              Show
            </Button>
          </>
        )}
      </dd>
    </div>
  );
}

function Entry({ name, value }: { name: string; value: unknown }) {
  return (
    <div>
      <dt>{name}</dt>
      <dd>
        <Payload value={value} what={name} />
      </dd>
    </div>
  );
}
