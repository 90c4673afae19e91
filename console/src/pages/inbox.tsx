/** Everything that needs attention: pending approvals, oldest first, and stuck runs. */

import { useRef, useState } from 'preact/hooks';
import { permits } from '../api/session';
import type { RunSummary } from '../api/types';
import { ApprovalList } from '../components/approval-list';
import { StuckRun, useApprovals, useAttention, useStuckRuns } from '../components/attention';
import { Button } from '../components/button';
import { Empty, Loaded } from '../components/loaded';
import { PageHeader } from '../components/page-header';
import { resume } from '../components/pause';
import { Section } from '../components/section';
import { workflowHref } from '../lib/cluster/versions';
import { runHref } from '../lib/lists/filters';
import { lacksOnlyOutput } from '../lib/run/attempts';
import { changeRun, retry } from '../run/actions';

export function InboxPage() {
  const { summary, isKnown } = useAttention();
  const latest = { approvals: useApprovals(), stuck: useStuckRuns() };
  const shown = useRef(latest);
  // Nothing moves while the user points at a stuck run, so that a click on Resume hits this run and no other.
  const [isHeld, setIsHeld] = useState(false);
  if (!isHeld) shown.current = latest;
  const { approvals, stuck } = shown.current;
  return (
    <>
      <PageHeader title="Inbox">
        {isKnown && (summary || 'No pending approvals and no stuck runs.')}
      </PageHeader>
      <Loaded reading={approvals} what="approvals">
        {({ waits, next_page_token }) => <ApprovalList pending={waits} hasMore={!!next_page_token} />}
      </Loaded>
      <Section title="Stuck runs">
        <Loaded reading={stuck} what="stuck runs">
          {(runs) =>
            runs.length ? (
              <ul class="items" onPointerMove={() => setIsHeld(true)} onPointerLeave={() => setIsHeld(false)}>
                {runs.map((run) => (
                  <StuckRun key={run.id} run={run}>
                    {permits('operator', run.workflow) && <Remedies run={run} />}
                  </StuckRun>
                ))}
              </ul>
            ) : (
              <Empty>
                No stuck runs. Runs that exhaust their retries or crash their workers are held here until you
                resume them.
              </Empty>
            )
          }
        </Loaded>
      </Section>
    </>
  );
}

function Remedies({ run }: { run: RunSummary }) {
  if (run.diverged) return <a href={workflowHref(run.workflow)}>Fix the deploy</a>;
  if (lacksOnlyOutput(run.error?.message)) return <a href={runHref(run.id)}>Set the outcome</a>;
  return (
    <span class="buttons">
      <Button onClick={() => resume(run.id, changeRun)}>Resume</Button>
      {run.status === 'paused' && <Button onClick={() => retry(run.id)}>Retry now</Button>}
    </span>
  );
}
