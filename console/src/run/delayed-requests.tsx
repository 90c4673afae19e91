/** The next requests for later that a run has sent, or will get. */
import type { Run } from '../api/types';
import { RunLink } from '../components/run-table';
import { Section } from '../components/section';
import { Until } from '../components/time';

export function DelayedRequests({ run: { id, delayed_requests } }: { run: Run }) {
  if (!delayed_requests.length) return null;
  return (
    <Section title="Requests for later">
      <ul class="lines">
        {delayed_requests.map(({ name, sender, target, due }) => (
          <li key={`${name} ${sender} ${target} ${due}`}>
            <span>
              {name} {sender === id ? 'to' : 'from'} <RunLink id={sender === id ? target : sender} />
            </span>
            <span class="faint">
              <Until at={due} />
            </span>
          </li>
        ))}
      </ul>
    </Section>
  );
}
