/** Starts a run, or runs an earlier one again with changes. The address has the values, and opening it starts nothing. */
import { useEffect, useMemo, useState } from 'preact/hooks';
import { useLocation } from 'preact-iso/router';
import { permits } from '../api/session';
import { useRead } from '../api/use-read';
import { ConnectWorker } from '../components/first-steps';
import { Loaded } from '../components/loaded';
import { PageHeader } from '../components/page-header';
import { RunLink } from '../components/run-table';
import { StartForm, useWorkflows } from '../components/start-form';
import { startValuesOf } from '../lib/links/start-link';

export function StartPage() {
  // The browser does not load the page again for another link that differs only behind the `#`.
  const [links, setLinks] = useState(0);
  useEffect(() => {
    const count = () => setLinks((links) => links + 1);
    addEventListener('hashchange', count);
    return () => removeEventListener('hashchange', count);
  }, []);
  const { url } = useLocation();
  if (!permits('operator')) {
    return <PageHeader title="Start a run">This needs the role of an operator or an admin.</PageHeader>;
  }
  return <Start key={`${links} ${url}`} />;
}

function Start() {
  const initial = useMemo(() => startValuesOf(location.hash), []);
  const { again = '' } = initial;
  const workflows = useWorkflows();
  const original = useRead(again ? '/runs/{id}' : null, { id: again, input: true, without_output: true });
  return (
    <>
      <PageHeader title={again ? 'Run again' : 'Start a run'}>
        {again ? (
          <>
            A new run like <RunLink id={again} />, in which all steps run again.
          </>
        ) : (
          'Nothing starts before you send the form.'
        )}
      </PageHeader>
      <Loaded reading={workflows} what="workflows">
        {({ workflows }) => {
          const form = () => (
            <section class="sheet">
              <StartForm
                key={original.data?.started}
                {...{ workflows, initial }}
                original={original.data}
                onAddress={(address) => history.replaceState(null, '', address)}
              />
            </section>
          );
          if (!again) return workflows.length ? form() : <ConnectWorker />;
          return (
            <Loaded reading={original} what={again}>
              {form}
            </Loaded>
          );
        }}
      </Loaded>
    </>
  );
}
