/** What a cluster without runs shows: how to connect a worker, and then the form that starts a run. */
import { permits, sessionState } from '../api/session';
import { useRead } from '../api/use-read';
import { CopyButton } from './copy-button';
import { Section } from './section';
import { StartForm, useWorkflows } from './start-form';

export function FirstSteps() {
  const workflows = useWorkflows().data?.workflows;
  if (!workflows || !permits('operator')) return null;
  if (!workflows.length) return <ConnectWorker />;
  return (
    <Section title="Start the first run">
      <StartForm workflows={workflows} />
    </Section>
  );
}

export function ConnectWorker() {
  // The address of the page may be that of a proxy.
  const nodes = useRead('/cluster/nodes', {}).data?.nodes;
  if (!nodes) return null;
  const endpoints = nodes.map((node) => node.api).join();
  const lines = `holdfast new greeter\ncd greeter\nHOLDFAST_ENDPOINTS=${endpoints} cargo run`;
  return (
    <Section title="Connect a worker" aside={<CopyButton text={lines} what="commands" />}>
      <p>A worker is a program of yours that executes workflows. These lines create one and start it:</p>
      <pre class="code commands">{lines}</pre>
      <p class="faint">
        The first build takes a few minutes. Once the worker is connected, you can start a run here.
        {sessionState.value.required && ' The worker also needs an API key in HOLDFAST_KEY.'}
        {location.protocol === 'https:' && ' If the nodes use TLS, set HOLDFAST_CA to the file of their CA.'}
      </p>
    </Section>
  );
}
