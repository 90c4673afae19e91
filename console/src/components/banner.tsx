/** Says at the top of every page that it cannot be trusted as usual: it has no connection, no leader, or a dead address. */
import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { isAddressDead, workingAddress } from '../api/address';
import { hasNoLeader } from '../api/client';
import { connection } from '../api/events';
import { answeredBy } from '../api/nodes';
import { isRefusedByProxy, PROXY_REFUSAL } from '../api/proxy';
import { lostMajority } from '../lib/cluster/cluster-summary';
import { useCluster } from './node-status';
import { now } from './time';
import { useTimeout } from './use-timeout';

/** An election or a switch to another node is over sooner, and should not move the page. */
const GRACE_MS = 2_000;

export function Banner() {
  const isLost = connection.value === 'lost';
  return (
    <div class="banner" role="status">
      {isLost || hasNoLeader.value ? (
        <AfterGrace>{isLost ? <NoConnection /> : <NoLeader />}</AfterGrace>
      ) : (
        isAddressDead.value && <DeadAddress />
      )}
    </div>
  );
}

function AfterGrace({ children }: { children: ComponentChildren }) {
  const [isOver, setIsOver] = useState(false);
  useTimeout(true, GRACE_MS, () => setIsOver(true));
  return isOver && <p class="tone-error">{children}</p>;
}

function NoConnection() {
  return (
    <>
      <strong>No connection to the cluster</strong>{' '}
      {isRefusedByProxy.value ? PROXY_REFUSAL : 'This page may be out of date. It reconnects by itself.'}
    </>
  );
}

function NoLeader() {
  const lost = lostMajority(useCluster().nodes.data?.nodes ?? []);
  return (
    <>
      <strong>The cluster has {lost ? 'lost its majority' : 'no leader'}</strong> {lost && `${lost}. `}
      Without a leader, runs stand still. This page shows the last state that n{answeredBy.value} knows.
    </>
  );
}

function DeadAddress() {
  now.value; // The link follows the address, which changes without an event.
  return (
    <p class="tone-attention">
      <strong>{location.host} does not answer</strong> This page goes on with n{answeredBy.value}, but a
      reload or a copy of its address would fail.{' '}
      <a href={workingAddress()} target="_blank" rel="noreferrer">
        Open it at n{answeredBy.value} in a new tab
      </a>
    </p>
  );
}
