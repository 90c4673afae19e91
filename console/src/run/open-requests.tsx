/** The requests to a run that have no outcome yet, by their names. */
import type { Run } from '../api/types';
import { Section } from '../components/section';
import { countsText } from '../lib/run/requests';

export function OpenRequests({ run: { open_requests } }: { run: Run }) {
  if (!open_requests.length) return null;
  return (
    <Section title="Open requests">
      <ul class="lines">
        {open_requests.map((requests) => (
          <li key={requests.name}>
            <span>{requests.name}</span>
            <span class="faint">{countsText(requests)}</span>
          </li>
        ))}
      </ul>
    </Section>
  );
}
