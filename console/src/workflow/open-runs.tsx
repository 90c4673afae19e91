/** Checks the open runs of a workflow against a version, and moves those that its code fits. */
import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import { refreshReads } from '../api/cached-read';
import { type Check, checkRuns, moveRuns, type Staying } from '../api/deploys';
import type { Workflow } from '../api/types';
import { Badge } from '../components/badge';
import { Button } from '../components/button';
import { Empty } from '../components/loaded';
import { Section } from '../components/section';
import { openRunsOf } from '../lib/cluster/versions';
import { capitalize, listOf, plural } from '../lib/format/text';
import { Reasons, RunNames } from './reasons';
import { useVersionChoice } from './version-choice';

export function OpenRuns({ workflow }: { workflow: Workflow }) {
  const [version, choice] = useVersionChoice('Check against', workflow.versions);
  return (
    <Section title="Move open runs" aside={choice}>
      <Mover key={version} workflow={workflow} version={version} />
    </Section>
  );
}

interface State {
  /** What is in progress. */
  doing?: string;
  error?: string;
  check?: Check;
  /** What became of the runs after the check. */
  result?: string;
  staying?: Staying[];
}

function Mover({ workflow, version }: { workflow: Workflow; version: number }) {
  const [{ doing, error, check, result, staying }, setState] = useState<State>({});
  const head = useRef<HTMLDivElement>(null);
  const leaving = useMemo(() => new AbortController(), []);
  useEffect(() => () => leaving.abort(), []);
  const target = { name: workflow.name, version };
  const open = openRunsOf(workflow);
  const act = async (doing: string, action: () => Promise<State>) => {
    // The buttons of a check disappear, and would take the focus with them.
    head.current?.querySelector('button')?.focus();
    setState({ doing });
    setState(await action().catch((error: Error) => ({ error: error.message })));
    refreshReads();
  };
  const startCheck = () =>
    act('Checking…', async () => {
      const others = workflow.versions.map((other) => other.version).filter((other) => other !== version);
      const check = await checkRuns(target, others, leaving.signal);
      return { check, staying: check.misfits };
    });
  const move = ({ fitting, misfits }: Check) =>
    act('Moving…', async () => {
      const refused = await moveRuns(target, fitting).catch((error: Error) => {
        throw new Error(`Some runs may have moved, so check again. The move has stopped: ${error.message}`);
      });
      const result = `Moved ${plural(fitting.length - refused.length, 'run')} to v${version}.`;
      return { result, staying: [...refused, ...misfits] };
    });
  const from = listOf(check?.from.map((other) => `v${other}`) ?? []);
  const keep = () =>
    act('', async () => ({
      result: `Nothing was moved. Keep a worker with ${from} until these runs have ended.`,
    }));
  if (!open && !check && !result) return <Empty>No open runs.</Empty>;
  return (
    <div class="prose">
      <div class="spread close" ref={head}>
        <Button aria-disabled={!!doing} onClick={() => doing || startCheck()}>
          {doing || `Check ${plural(open, 'open run')} against v${version}`}
        </Button>
        <p class="faint">
          A worker replays their journals with the code of v{version}. That changes nothing.
        </p>
      </div>
      <div class="prose" role="status">
        {error && <p class="error">{capitalize(error)}</p>}
        {result && <h3>{result}</h3>}
        {check?.warnings.map((warning) => (
          <p key={warning} class="warning">
            {capitalize(warning)}
          </p>
        ))}
        {check && !check.fitting.length && (
          <h3>
            Replayed {plural(check.replayed, 'run')}. None of another version can move to v{version}.
          </h3>
        )}
        {!!check?.fitting.length && (
          <>
            <div class="spread close">
              <h3>
                <Badge label={`${plural(check.fitting.length, 'run fits', 'runs fit')} v${version}`} />
              </h3>
              <div class="buttons">
                <Button class="primary" onClick={() => move(check)}>
                  Move them
                </Button>
                <Button onClick={keep}>Keep on {from}</Button>
              </div>
            </div>
            <RunNames runs={check.fitting} />
          </>
        )}
        {!!staying?.length && (
          <h3>
            <Badge
              icon="alert"
              tone="attention"
              label={
                check
                  ? `${plural(staying.length, 'run does', 'runs do')} not fit v${version}`
                  : `${plural(staying.length, 'run stays', 'runs stay')} as before`
              }
            />
          </h3>
        )}
        <Reasons runs={staying ?? []} />
      </div>
    </div>
  );
}
