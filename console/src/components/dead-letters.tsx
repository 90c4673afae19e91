/** The requests that entities have refused or have sent in vain, and what an operator can do with them. */
import { refreshReads } from '../api/cached-read';
import { change } from '../api/client';
import { outcomeWithin } from '../api/requests';
import { permits } from '../api/session';
import type { DeadLetter } from '../api/types';
import { useRead } from '../api/use-read';
import { formatNumber, listOf, plural, withoutDetails } from '../lib/format/text';
import { retryOutcomeText } from '../lib/run/leftovers';
import { isPending } from '../lib/run/requests';
import { Dialog, DialogButton } from './dialog';
import { TextField, textOf } from './fields';
import { LeftoverList } from './leftovers';
import { Loaded } from './loaded';
import { notify, notifyOfError, perform } from './notice';
import { Payload } from './payload';
import { RunLink } from './run-table';
import { Section } from './section';
import { type Column, Table } from './table';
import { Ago } from './time';

const SHOWN_MAX = 20;
const INTERVAL_MS = 5_000;
/** A browser has only a few connections to a node, so it does not wait long for the outcome of a retry. */
const OUTCOME_WAIT_MS = 8_000;

const COLUMNS: Column<DeadLetter>[] = [
  {
    name: 'Request',
    cell: ({ name, id }) => (
      <>
        <strong>{name}</strong> <p class="faint id">{id}</p>
      </>
    ),
  },
  { name: 'Sent', cell: (letter) => <Route letter={letter} /> },
  {
    name: 'Refusal',
    kind: 'long',
    cell: ({ version, code, message, lasting_steps, leftovers, automatic_retry }) => (
      <>
        <p class="detail">
          v{version} <code>{code}</code> {withoutDetails(message)}
        </p>
        {lasting_steps.length > 0 && <p>Not undone: {lasting_steps.join(', ')}</p>}
        {leftovers.length > 0 && (
          <p class="faint">A retry takes over {listOf(leftovers.map(({ operation }) => operation))}.</p>
        )}
        {automatic_retry && <p class="faint">It is retried when the code changes.</p>}
      </>
    ),
  },
  { name: 'Input', kind: 'long', cell: ({ input }) => <Payload value={input} what="input" /> },
  { name: 'Refused', kind: 'number', cell: ({ refused }) => <Ago at={refused} /> },
  {
    name: 'Actions',
    cell: (letter) =>
      permits('operator', letter.workflow) && (
        <div class="buttons">
          <DialogButton dialog={<RetryDialog letter={letter} />}>Retry…</DialogButton>
          <DialogButton dialog={<DiscardDialog letter={letter} />}>Discard…</DialogButton>
        </div>
      ),
  },
];

function Route({ letter: { sender, target_run_id } }: { letter: DeadLetter }) {
  if (target_run_id) {
    return (
      <>
        to <RunLink id={target_run_id} />
      </>
    );
  }
  return <>by {sender ? <RunLink id={sender} /> : 'a client'}</>;
}

export function DeadLetters({ entity }: { entity: string }) {
  const query = { run_id: entity, payloads: true, page_size: SHOWN_MAX };
  const page = useRead('/dead-letters', query, { everyMs: INTERVAL_MS });
  return (
    <Section title="Dead letters" aside={page.data?.next_page_token && 'Only the oldest are shown'}>
      <Loaded reading={page} what="dead letters">
        {({ dead_letters }) => (
          <Table
            caption="Dead letters"
            columns={COLUMNS}
            rows={dead_letters}
            keyOf={({ id }) => id}
            empty="No dead letters."
          />
        )}
      </Loaded>
    </Section>
  );
}

function changeLetter(action: 'retry' | 'discard', letter: DeadLetter, form: FormData) {
  const { run_id, id, name, target_run_id } = letter;
  const body = { run_id, request_ids: [id], reason: textOf(form, 'reason') };
  const done = `${action === 'retry' ? 'Retried' : 'Discarded'} request ${name}.`;
  const submit = async () => {
    const { changed } = await change('post', `/dead-letters/${action}`, {}, body);
    if (changed && action === 'retry' && !target_run_id) reportOutcome(letter);
    return changed;
  };
  return perform(`${action} ${name}`, submit, (changed) =>
    changed ? done : `Request ${name} was no dead letter any more.`,
  ).finally(refreshReads);
}

/** A retry only queues the request, and its handler may refuse it again. */
async function reportOutcome(letter: DeadLetter) {
  const status = await outcomeWithin(letter.run_id, letter.id, OUTCOME_WAIT_MS);
  const hasFailed = status && !isPending(status) && status.state !== 'replied';
  (hasFailed ? notifyOfError : notify)(retryOutcomeText(letter, status));
  refreshReads();
}

function RetryEffects({ letter: { target_run_id, lasting_steps, leftovers } }: { letter: DeadLetter }) {
  if (target_run_id) {
    return (
      <p>It is sent to {target_run_id} again. If that run does not take it, it becomes a new dead letter.</p>
    );
  }
  return (
    <>
      <p>It is handled after all requests that have arrived since.</p>
      {leftovers.length > 0 ? (
        <>
          <p>Its handler begins again. It takes over these operations, and repeats all others:</p>
          <LeftoverList leftovers={leftovers} />
        </>
      ) : (
        lasting_steps.length > 0 && <p>Its handler begins again, and repeats {listOf(lasting_steps)}.</p>
      )}
    </>
  );
}

function RetryDialog({ letter }: { letter: DeadLetter }) {
  return (
    <Dialog
      title={`Retry request ${letter.name}?`}
      action="Retry"
      onSubmit={(form) => changeLetter('retry', letter, form)}
    >
      <RetryEffects letter={letter} />
      {!letter.sender && (
        <p class="warning">Its client has got a refusal, and may have sent it again under another ID.</p>
      )}
      <TextField name="reason" label="Reason" hint="Optional. It is stored in the audit log." />
    </Dialog>
  );
}

function DiscardDialog({ letter }: { letter: DeadLetter }) {
  return (
    <Dialog
      title={`Discard request ${letter.name}?`}
      action="Discard"
      isDangerous
      onSubmit={(form) => changeLetter('discard', letter, form)}
    >
      <p>Its refusal becomes final, and it cannot be retried any more.</p>
      {letter.lasting_steps.length > 0 && <p>The effects of {listOf(letter.lasting_steps)} remain.</p>}
      <TextField name="reason" label="Reason" hint="Optional. It is stored in the audit log." />
    </Dialog>
  );
}

export function RetrySends({ cause }: { cause: string }) {
  const submit = () =>
    perform(
      'retry the dead letters',
      () => retrySends(cause),
      (text) => text,
    ).finally(refreshReads);
  const dialog = (
    <Dialog title="Retry all sends with this cause?" action="Retry" onSubmit={submit}>
      <p>
        They are handled after all requests that have arrived since, and take over what their earlier tries
        have left. Requests from clients are left out: retry those on the pages of their entities.
      </p>
    </Dialog>
  );
  return <DialogButton dialog={dialog}>Retry sends…</DialogButton>;
}

/** Returns a sentence about the result. */
async function retrySends(cause: string): Promise<string> {
  let [retried, left] = [0, 0];
  let page_token: string | null | undefined;
  do {
    const page = await change('post', '/dead-letters/retry', {}, { cause, page_token });
    retried += page.changed;
    left += page.left_to_ids;
    page_token = page.next_page_token;
  } while (page_token);
  return `Retried ${plural(retried, 'dead letter')}${left ? `, and left out ${formatNumber(left)} from clients` : ''}.`;
}
