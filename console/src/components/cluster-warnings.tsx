/** The warnings of the cluster, at the top of every page. They are those of `holdfast cluster status`. */
import { useLocation } from 'preact-iso/router';
import type { ClusterEvent } from '../api/events';
import { isLeaderChange, isWorkerChange } from '../api/refresh';
import type { ClusterWarning } from '../api/types';
import { useRead } from '../api/use-read';
import { warningsOf } from '../lib/cluster/cluster-summary';
import { plural } from '../lib/format/text';
import { pathOf } from '../lib/links/base-path';
import { Icon } from './badge';
import { Message } from './message';
import { isPhone } from './phone';

const INTERVAL_MS = 5_000;

/** `undefined` until they are known. */
export function useWarnings(): ClusterWarning[] | undefined {
  const on = (event: ClusterEvent) => isLeaderChange(event) || isWorkerChange(event);
  const cluster = useRead('/cluster', {}, { on, everyMs: INTERVAL_MS }).data;
  return cluster && warningsOf(cluster);
}

export function ClusterWarnings() {
  const warnings = useWarnings() ?? [];
  const path = pathOf(useLocation().path);
  // On a phone, the list would push the causes of errors off the screen.
  const isUnfolded = path === '/cluster' || (path === '/' && !isPhone.value);
  const [first] = warnings;
  if (!first) return null;
  const list = (
    <ul>
      {warnings.map(({ message }) => (
        <li key={message}>
          <Icon name="alert" />
          <p>
            <Message text={message} />
          </p>
        </li>
      ))}
    </ul>
  );
  return (
    <section class="cluster-warnings tone-attention" aria-label="Warnings of the cluster">
      {isUnfolded ? (
        list
      ) : (
        <details>
          <summary>
            <strong>{plural(warnings.length, 'warning')}</strong>{' '}
            <span>
              <Message text={first.message} />
            </span>
          </summary>
          {list}
        </details>
      )}
    </section>
  );
}
