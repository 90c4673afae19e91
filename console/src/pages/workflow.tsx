/** One workflow: its durations, its versions, which of them new and open runs use, and runs that its code does not fit. */
import { useRoute } from 'preact-iso/router';
import { permits } from '../api/session';
import { useRead } from '../api/use-read';
import { DetailHead, DetailPage } from '../components/detail';
import { describeShares, openRunsOf, overPartitions } from '../lib/cluster/versions';
import { joined, plural } from '../lib/format/text';
import { href } from '../lib/links/base-path';
import { startHref } from '../lib/links/start-link';
import { runsHref } from '../lib/lists/filters';
import { Durations } from '../workflow/durations';
import { OpenRuns } from '../workflow/open-runs';
import { PauseButton } from '../workflow/pause';
import { Quarantine } from '../workflow/quarantine';
import { Ramp } from '../workflow/ramp';
import { Versions } from '../workflow/versions';
import { WORKFLOWS } from './workflows';
import '../style/deploys.css';

export function WorkflowPage() {
  const name = useRoute().params.name?.trim() ?? ''; // see `pathWith`
  const reading = useRead('/workflows/{name}', { name }, WORKFLOWS);
  const data = reading.data && overPartitions(reading.data.workflows);
  return (
    <DetailPage
      key={name}
      id={name}
      summary={
        data &&
        joined([!!data.paused_since && 'Paused', describeShares(data), plural(openRunsOf(data), 'open run')])
      }
      reading={{ ...reading, data }}
      list={{ path: '/workflows', name: 'Workflows' }}
      alternative={<a href={href('/workflows')}>All workflows</a>}
    >
      {(workflow) => (
        <>
          <DetailHead
            workflow={workflow.name}
            facts={<a href={runsHref({ workflow: name })}>All runs</a>}
            actions={
              <>
                <a href={startHref({ workflow: name })}>Start a run</a>
                {permits('operator') && <PauseButton workflow={workflow} />}
              </>
            }
          />
          <Quarantine workflow={workflow} />
          <Durations workflow={workflow.name} />
          <Versions workflow={workflow} />
          {permits('admin') && (
            <>
              <Ramp workflow={workflow} />
              <OpenRuns workflow={workflow} />
            </>
          )}
        </>
      )}
    </DetailPage>
  );
}
