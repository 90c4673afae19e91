/** An approval or a question that a run waits for, and the dialog that responds to one or several of them. */
import { useState } from 'preact/hooks';
import { change, isTemporary } from '../api/client';
import { permits, sessionState } from '../api/session';
import type { Approval } from '../api/types';
import { typedJson } from '../lib/format/json';
import { capitalize, plural } from '../lib/format/text';
import { withResponder } from '../lib/forms/responder';
import { Icon } from './badge';
import { Dialog, DialogButton } from './dialog';
import { NameField, ReasonField, TextField, textOf } from './fields';
import { JsonField } from './json-field';
import { perform } from './notice';
import { Ago, Until } from './time';
import { ValueForm, valueFrom } from './value-form';

export type Decision = 'approve' | 'reject' | 'answer' | 'fail';
export const PAST_TENSE = {
  approve: 'Approved',
  reject: 'Rejected',
  answer: 'Answered',
  fail: 'Answered with a failure',
};

export const isRefusal = (decision: Decision) => decision === 'reject' || decision === 'fail';

/** A workflow that expects a value of its own takes neither a yes nor a no. Only a token can carry a failure. */
export function decisionsFor({ yes_or_no, fallible, token }: Approval): Decision[] {
  const decisions: Decision[] = yes_or_no ? ['approve', 'reject'] : ['answer'];
  return fallible && token !== null ? [...decisions, 'fail'] : decisions;
}

export function ApprovalCard({ approval }: { approval: Approval }) {
  const { ask, since, due } = approval;
  return (
    <article class="approval" aria-label={ask}>
      <span class="tone-attention">
        <Icon name="hourglass" />
      </span>
      <div>
        <h3>{ask}</h3>
        <p class="faint">
          Requested <Ago at={since} />
          {due && (
            <>
              {' · expires '}
              <Until at={due} />
            </>
          )}
        </p>
      </div>
      <DecisionButtons approvals={[approval]} />
    </article>
  );
}

export interface GivenAnswer {
  approval: Approval;
  decision: Decision;
  by: string;
}

interface ButtonsProps {
  /** Several ones have to take a yes or a no. */
  approvals: Approval[];
  onAnswer?: (answer: GivenAnswer) => void;
}

export function DecisionButtons({ approvals, onAnswer }: ButtonsProps) {
  const [first] = approvals;
  if (!first || !permits('operator', first.workflow)) return null;
  const fitsAll = (decision: Decision) =>
    approvals.every((approval) => decisionsFor(approval).includes(decision));
  return (
    <div class="buttons">
      {decisionsFor(first)
        .filter(fitsAll)
        .map((decision) => (
          <DialogButton
            key={decision}
            class={isRefusal(decision) ? '' : 'primary'}
            aria-keyshortcuts={decision[0]}
            dialog={<DecisionDialog {...{ approvals, decision, onAnswer }} />}
          >
            {capitalize(decision)}…
          </DialogButton>
        ))}
    </div>
  );
}

interface DecisionProps {
  approval: Approval;
  decision: Decision;
}

function DecisionDialog({ approvals, decision, onAnswer }: ButtonsProps & { decision: Decision }) {
  // They stay as they were when the dialog opened. After the response of another person, a run may ask another question under the same name.
  const [left, setLeft] = useState(approvals);
  const [first] = left;
  if (!first) return null;
  const verb = capitalize(decision);
  const count = plural(left.length, 'request');
  const submitAll = (form: FormData) => {
    const by = textOf(form, 'by');
    const sendAll = async () => {
      const failed: Approval[] = [];
      let reason = '';
      for (const [index, approval] of left.entries()) {
        try {
          await send(approval, decision, form, by);
          onAnswer?.({ approval, decision, by });
        } catch (error) {
          reason ||= `${approval.run_id}: ${(error as Error).message}`;
          failed.push(approval);
          if (!isTemporary(error)) continue;
          // The others would wait as long for the cluster.
          failed.push(...left.slice(index + 1));
          break;
        }
      }
      if (!failed.length) return;
      setLeft(failed);
      throw new Error(`${left.length - failed.length} done, ${failed.length} left. ${reason}`);
    };
    return perform(`${decision} all`, sendAll, () =>
      decision === 'fail'
        ? `Answered ${count} with a failure as ${by}.`
        : `${PAST_TENSE[decision]} ${count} as ${by}.`,
    );
  };
  const submitOne = async (form: FormData) => {
    const isDone = await decide(first, decision, form);
    if (isDone) onAnswer?.({ approval: first, decision, by: textOf(form, 'by') });
    return isDone;
  };
  const isOne = left.length === 1;
  return (
    <Dialog
      title={isOne ? first.ask : `${verb} ${count}?`}
      action={decision === 'fail' ? 'Answer with a failure' : isOne ? verb : `${verb} ${count}`}
      isDangerous={isRefusal(decision)}
      isActionFocused={decision === 'approve' && !!sessionState.value.session?.person}
      onSubmit={isOne ? submitOne : submitAll}
    >
      <ul class="detail">
        {left.map(({ run_id, signal, ask }) => (
          <li key={run_id + signal}>
            <span class="id">{run_id}</span> {!isOne && ask}
          </li>
        ))}
      </ul>
      <DecisionFields approval={first} decision={decision} />
    </Dialog>
  );
}

export function DecisionFields({ approval, decision }: DecisionProps) {
  return (
    <>
      <NameField />
      {decision === 'answer' && <ValueForm schema={approval.schema} label="Response" without="by" />}
      {decision === 'approve' && (
        <details>
          <summary>Custom response (JSON)</summary>
          <JsonField
            name="json"
            label="Response"
            hint='Optional. JSON such as {"approved": true}. Your name is added as “by”.'
          />
        </details>
      )}
      {decision === 'reject' && <ReasonField isFirst />}
      {decision === 'fail' && (
        <>
          <TextField
            required
            name="code"
            label="Error code"
            spellcheck={false}
            hint="The wait ends with this error, such as OUT_OF_STOCK. The run fails unless its workflow handles it."
          />
          <TextField required name="reason" label="Error message" hint="An explanation for people." />
        </>
      )}
    </>
  );
}

/** Sends the entered decision. Returns whether it succeeded. */
export function decide(approval: Approval, decision: Decision, form: FormData): Promise<boolean> {
  const by = textOf(form, 'by');
  return perform(
    decision === 'fail' ? 'answer with a failure' : decision,
    () => send(approval, decision, form, by),
    () => `${PAST_TENSE[decision]} as ${by}: ${approval.ask}`,
  );
}

function send(approval: Approval, decision: Decision, form: FormData, by: string) {
  const { token, run_id: id, signal: name, schema } = approval;
  const reason = textOf(form, 'reason');
  const custom = textOf(form, 'json');
  const value = decision === 'answer' ? valueFrom(schema, form) : custom && typedJson(custom);
  const payload = value ? withResponder(value, by, schema) : undefined;
  // A wait without a token takes the signal itself.
  if (token === null) {
    const body = { payload: payload ?? { approved: decision === 'approve', by, reason } };
    return change('post', '/runs/{id}/signals/{name}', { id, name }, body);
  }
  if (decision === 'fail')
    return change('post', '/waits/{token}/reject', { token }, { by, reason, code: textOf(form, 'code') });
  return decision === 'reject'
    ? change('post', '/waits/{token}/reject', { token }, { by, reason })
    : change('post', '/waits/{token}', { token }, { by, payload });
}
