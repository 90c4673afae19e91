/** The attributes and views that a run goes on without, and why. */

import type { Run } from '../api/types';
import { Section } from '../components/section';
import { capitalize } from '../lib/format/text';

export function Warnings({ run: { warnings, entity } }: { run: Run }) {
  if (!warnings.length) return null;
  const isRefusal = (what: string) =>
    what.startsWith('sent request ') || (entity && what.startsWith('request '));
  return (
    <Section title="Warnings">
      <ul class="lines">
        {warnings.map(({ left_out, reason }) => (
          <li key={left_out}>
            <span>
              {capitalize(left_out)} {isRefusal(left_out) ? 'was refused' : 'was left out'}
            </span>
            <span class="faint">{reason}</span>
          </li>
        ))}
      </ul>
    </Section>
  );
}
