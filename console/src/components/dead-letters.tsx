/** The refused requests that entities keep, and what an operator can do with them. */
import { refreshReads } from '../api/cached-read';
import { change } from '../api/client';
import { permits } from '../api/session';
import type { DeadLetter } from '../api/types';
import { useRead } from '../api/use-read';
import { formatNumber, plural, withoutDetails } from '../lib/format/text';
import { Dialog, DialogButton } from './dialog';
import { TextField, textOf } from './fields';
import { Loaded } from './loaded';
import { perform } from './notice';
import { Payload } from './payload';
import { RunLink } from './run-table';
import { Section } from './section';
import { type Column, Table } from './table';
import { Ago } from './time';

const SHOWN_MAX = 20;
const INTERVAL_MS = 5_000;

const COLUMNS: Column<DeadLetter>[] = [
  {
    name: 'Request',
    cell: ({ name, id }) => (
      <>
        <strong>{name}</strong> <p class="faint id">{id}</p>
      </>
    ),
  },
  { name: 'From', cell: ({ sender }) => (sender ? <RunLink id={sender} /> : 'a client') },
  {
    name: 'Refusal',
    kind: 'long',
    cell: ({ version, code, message, lasting_steps, automatic_retry }) => (
      <>
        <p class="detail">
          v{version} <code>{code}</code> {withoutDetails(message)}
        </p>
        {lasting_steps.length > 0 && <p>Not undone: {lasting_steps.join(', ')}</p>}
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

function changeLetter(action: 'retry' | 'discard', { run_id, id, name }: DeadLetter, form: FormData) {
  const body = { run_id, request_ids: [id], reason: textOf(form, 'reason') };
  const done = `${action === 'retry' ? 'Retried' : 'Discarded'} request ${name}.`;
  return perform(
    `${action} ${name}`,
    () => change('post', `/dead-letters/${action}`, {}, body),
    ({ changed }) => (changed ? done : `Request ${name} was no dead letter any more.`),
  ).finally(refreshReads);
}

function RetryDialog({ letter }: { letter: DeadLetter }) {
  return (
    <Dialog
      title={`Retry request ${letter.name}?`}
      action="Retry"
      onSubmit={(form) => changeLetter('retry', letter, form)}
    >
      <p>It is handled after all requests that have arrived since.</p>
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
        They are handled after all requests that have arrived since. Requests from clients are left out: retry
        those on the pages of their entities.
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
