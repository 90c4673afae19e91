/** The show of `holdfast demo`: start orders, kill a process, and read what the demo has measured. */
import { useState } from 'preact/hooks';
import { cachedRead } from '../api/cached-read';
import { change } from '../api/client';
import { permits } from '../api/session';
import type { Body } from '../api/types';
import { useRead } from '../api/use-read';
import { describeKill, describeOrders } from '../lib/cluster/show';
import { runsHref } from '../lib/lists/filters';
import { Button } from './button';
import { useCluster } from './node-status';
import { Section } from './section';
import '../style/deploys.css';

const INTERVAL_MS = 500;

/** Shows nothing in any other cluster. */
export function DemoShow() {
  const isDemo = useCluster().cluster.data?.demo && permits('admin');
  const show = useRead(isDemo ? '/demo/show' : null, {}, { everyMs: INTERVAL_MS }).data;
  const [refusal, setRefusal] = useState('');
  if (!show) return null;
  const { busy, orders, kills } = show;
  const problem = refusal || show.problem;
  const play = async (action: Body<'post', '/demo/show'>['action']) => {
    if (busy) return;
    setRefusal('');
    try {
      const data = await change('post', '/demo/show', {}, { action }, false);
      cachedRead('/demo/show', {}).state.value = { data };
    } catch (error) {
      setRefusal((error as Error).message);
    }
  };
  return (
    <Section title="Try to break it">
      <div class="spread">
        <p>This is a demo. Start orders, and kill a process while they run. It comes back by itself.</p>
        <div class="buttons">
          <Button class="primary" aria-disabled={busy} onClick={() => play('start_orders')}>
            Start 50 orders
          </Button>
          <Button class="danger" aria-disabled={busy} onClick={() => play('kill_leader')}>
            Kill leader
          </Button>
          <Button class="danger" aria-disabled={busy} onClick={() => play('kill_worker')}>
            Kill worker
          </Button>
        </div>
      </div>
      <div class="show" role="status" aria-atomic="false">
        {problem && <p class="error">That did not work: {problem}</p>}
        {orders && (
          <p>
            <a href={runsHref({ attribute: `round=${orders.round}` })}>Orders</a> {describeOrders(orders)}
          </p>
        )}
        {kills.map((kill, index) => (
          <p key={index}>
            <span>Killed {kill.killed}</span> <strong>{describeKill(kill, orders?.lost ?? 0)}</strong>
          </p>
        ))}
      </div>
    </Section>
  );
}
