/** Whether the page is connected, and to which node. */
import { hasNoLeader } from '../api/client';
import { connection, reconnectedTo } from '../api/events';
import { answeredBy, currentNode } from '../api/nodes';
import { useTimeout } from './use-timeout';

const SHOWN_FOR_MS = 8_000;

export function ConnectionStatus() {
  const reconnected = reconnectedTo.value;
  useTimeout(reconnected, SHOWN_FOR_MS, () => {
    reconnectedTo.value = null;
  });
  const [state, text] = statusOf(reconnected);
  return (
    <p class={`connection ${state}`} role="status" title={currentNode.value || location.origin}>
      {text}
    </p>
  );
}

function statusOf(reconnected: string | null): [string, string] {
  if (connection.value === 'lost') return ['lost', 'Connection lost'];
  if (hasNoLeader.value) return ['lost', 'No leader'];
  if (reconnected) return ['live', `Reconnected to n${reconnected}`];
  if (connection.value === 'live') return ['live', `Connected to n${answeredBy.value ?? '…'}`];
  return ['', 'Connecting…'];
}
