/** The approvals of the inbox: a row for each, with the data of its run. An answered row stays, with a link to its run. */
import { useEffect, useRef, useState } from 'preact/hooks';
import { isAbout } from '../api/refresh';
import { permits } from '../api/session';
import type { Approval } from '../api/types';
import { useRead } from '../api/use-read';
import { runFacts } from '../lib/format/preview';
import { DecisionButtons, type GivenAnswer, isRefusal, PAST_TENSE } from './approval';
import { Icon, StatusBadge } from './badge';
import { Checkbox } from './fields';
import { Empty, Loaded } from './loaded';
import { Payload } from './payload';
import { RunLink } from './run-table';
import { Section } from './section';
import { Ago, Until } from './time';

/** A run may ask again under the same name. That is another question, which is neither selected nor answered. */
function keyOf({ since, run_id, signal, token }: Approval): string {
  return `${since} ${run_id} ${signal} ${token}`;
}

export function ApprovalList({ pending, hasMore }: { pending: Approval[]; hasMore: boolean }) {
  const [answers, setAnswers] = useState<Record<string, GivenAnswer>>({});
  const [chosen, setChosen] = useState<string[]>([]);
  const list = useRef<HTMLDivElement>(null);
  const open = pending.filter((approval) => !answers[keyOf(approval)]);
  const selectable = open.filter(({ yes_or_no, workflow }) => yes_or_no && permits('operator', workflow));
  const selected = selectable.filter((approval) => chosen.includes(keyOf(approval)));
  const rows = [...open, ...Object.values(answers).map(({ approval }) => approval)];
  rows.sort((a, b) => Date.parse(a.since) - Date.parse(b.since) || keyOf(a).localeCompare(keyOf(b)));
  const onAnswer = (answer: GivenAnswer) =>
    setAnswers((all) => ({ ...all, [keyOf(answer.approval)]: answer }));

  // The focus was in the dialog. It goes to the next question, so that the keys continue there.
  useEffect(() => {
    const last = Object.keys(answers).at(-1);
    const index = rows.findIndex((row) => keyOf(row) === last);
    const next = rows.findIndex((row, at) => at > index && open.includes(row));
    if (last) list.current?.querySelectorAll<HTMLElement>('[data-row]')[next < 0 ? index : next]?.focus();
  }, [answers]);

  return (
    <Section title="Pending approvals">
      {selectable.length > 0 && (
        <div class="answer-bar" data-selection>
          <Checkbox
            label={selected.length ? `${selected.length} selected` : 'Select all'}
            isChecked={selected.length > 0}
            onToggle={(isOn) => setChosen(isOn ? selectable.map(keyOf) : [])}
          />
          <DecisionButtons approvals={selected} onAnswer={onAnswer} />
          <p class="hint">
            <kbd>j</kbd> next <kbd>x</kbd> select <kbd>a</kbd> approve <kbd>r</kbd> reject
          </p>
        </div>
      )}
      <div ref={list}>
        {rows.map((approval) => {
          const key = keyOf(approval);
          const answer = answers[key];
          if (answer) return <AnsweredRow key={key} {...answer} />;
          const { ask, run_id, since, due } = approval;
          const isChosen = chosen.includes(key);
          return (
            <article key={key} class="question" aria-label={ask}>
              {selectable.includes(approval) ? (
                <input
                  type="checkbox"
                  aria-label={`Select ${run_id}`}
                  aria-keyshortcuts="x"
                  checked={isChosen}
                  onChange={() =>
                    setChosen(isChosen ? chosen.filter((other) => other !== key) : [...chosen, key])
                  }
                />
              ) : (
                <Icon name="hourglass" />
              )}
              <div>
                <h3>{ask}</h3> <RunLink id={run_id} />
              </div>
              <RunData id={run_id} />
              <p class="faint">
                <Ago at={since} />
                {due && (
                  <>
                    <br />
                    expires <Until at={due} />
                  </>
                )}
              </p>
              <DecisionButtons approvals={[approval]} onAnswer={onAnswer} />
            </article>
          );
        })}
      </div>
      {!open.length && !hasMore && <Empty>No pending approvals.</Empty>}
      {hasMore && <Empty>Showing the oldest {pending.length}. More appear as you respond to these.</Empty>}
    </Section>
  );
}

function AnsweredRow({ approval: { ask, run_id: id }, decision, by }: GivenAnswer) {
  const run = useRead('/runs/{id}', { id, without_output: true }, { on: isAbout(id) }).data;
  return (
    <div class="question">
      <Icon name={isRefusal(decision) ? 'cross' : 'check'} />
      <p class="faint">
        {ask} <RunLink id={id} />
      </p>
      <p>
        {PAST_TENSE[decision]} by {by}
      </p>
      <p>{run && <StatusBadge status={run.status} />}</p>
    </div>
  );
}

const FACTS_MAX = 12;

/** The attributes and the input in a few words, which unfold. They are read once the row is near the screen. */
function RunData({ id }: { id: string }) {
  const details = useRef<HTMLDetailsElement>(null);
  const [isNear, setIsNear] = useState(false);
  const [isOpen, setIsOpen] = useState(false);
  useEffect(() => {
    const observer = new IntersectionObserver(
      (entries) => entries.some((entry) => entry.isIntersecting) && setIsNear(true),
      { rootMargin: '50%' },
    );
    if (details.current) observer.observe(details.current);
    return () => observer.disconnect();
  }, []);
  const params = { id, input: true, without_output: true };
  const reading = useRead(isNear ? '/runs/{id}' : null, { ...params, without_large: true });
  const run = reading.data;
  const isLeftOut = isOpen && run?.input === null;
  const whole = useRead(isLeftOut ? '/runs/{id}' : null, params);
  const facts = run ? runFacts(run) : [];
  return (
    <details ref={details} onToggle={(event) => setIsOpen(event.currentTarget.open)}>
      <summary>
        {facts.slice(0, FACTS_MAX).map(([name, value], index) => (
          <span key={index}>
            <span class="faint">{name}</span> {value}{' '}
          </span>
        ))}
        {facts.length > FACTS_MAX && <span class="faint">and {facts.length - FACTS_MAX} more</span>}
        {!facts.length && <span class="faint">Input</span>}
      </summary>
      {isOpen && (
        <Loaded reading={isLeftOut ? whole : reading} what="the input">
          {({ input }) => <Payload value={input} what="the input" />}
        </Loaded>
      )}
    </details>
  );
}
