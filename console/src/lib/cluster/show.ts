/** What the show of the demo has measured, in words. A figure appears only once it is known. */
import type { Answer } from '../../api/types';
import { joined, plural } from '../format/text';

export type Show = Answer<'get', '/demo/show'>;

/** Such as `n2 took over in 0.09 s · 50 runs continued · 0 lost`. */
export function describeKill({ takeover, open, continued }: Show['kills'][number], lost: number): string {
  const seconds = takeover?.seconds.toFixed(takeover.seconds < 1 ? 2 : 1);
  const share = continued === open ? '' : `${continued} of `;
  return joined([
    takeover ? `${takeover.by} took over in ${seconds} s` : 'no takeover yet',
    open === 0 && 'no orders were open',
    !!open && `${share}${plural(open, 'run')} continued · ${lost} lost`,
  ]);
}

export function describeOrders({ started, completed, lost, audit }: NonNullable<Show['orders']>): string {
  return joined([
    `${completed} of ${started} completed`,
    lost > 0 && `${lost} lost`,
    audit && (audit.join(', ') || 'the ledger of the shop has one charge for each'),
  ]);
}
