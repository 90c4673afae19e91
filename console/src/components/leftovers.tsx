/** The operations of earlier tries that a second try takes over, as dialogs and pages list them. */
import type { Leftover } from '../api/types';
import { capitalize } from '../lib/format/text';
import { LEFTOVERS_SHOWN_MAX, leftoverText } from '../lib/run/leftovers';
import { Payload } from './payload';

export function LeftoverList({ leftovers }: { leftovers: Leftover[] }) {
  return (
    <>
      <ul class="leftovers">
        {leftovers.map((leftover) => (
          <li key={leftover.number}>
            <LeftoverFacts leftover={leftover} />
          </li>
        ))}
      </ul>
      {leftovers.length >= LEFTOVERS_SHOWN_MAX && <p class="faint">There may be more than these.</p>}
    </>
  );
}

export function LeftoverFacts({ leftover }: { leftover: Leftover }) {
  const { operation, input } = leftover;
  return (
    <div>
      <strong>{capitalize(operation)}</strong>
      <p class="faint">{leftoverText(leftover)}</p>
      {input !== null && <Payload value={input} what="input" />}
    </div>
  );
}
