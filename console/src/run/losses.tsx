/** What a run keeps as dead letters, and what it has dropped. */
import type { Run } from '../api/types';
import { DeadLetters } from '../components/dead-letters';
import { Section } from '../components/section';
import { plural } from '../lib/format/text';
import { runsHref } from '../lib/lists/filters';

export function Losses({ run: { id, losses } }: { run: Run }) {
  const lost = losses.filter(({ dropped }) => dropped > 0);
  return (
    <>
      {losses.some(({ dead_letters }) => dead_letters > 0) && <DeadLetters entity={id} />}
      {lost.length > 0 && (
        <Section title="Losses">
          <ul class="lines">
            {lost.map(({ cause, request, code, message, dropped }) => (
              <li key={cause}>
                <span>
                  {request} <code>{code}</code> {message}
                </span>
                <a href={runsHref({ cause })}>{plural(dropped, 'time')}</a>
              </li>
            ))}
          </ul>
        </Section>
      )}
    </>
  );
}
