/** Sends a request to a run, and shows what becomes of it. */
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { refreshReads } from '../api/cached-read';
import { isTemporary, newKey } from '../api/client';
import { followRequest, type NewRequest, sendRequest, withdrawRequest } from '../api/requests';
import { sessionState } from '../api/session';
import type { RequestStatus, Run } from '../api/types';
import { Badge } from '../components/badge';
import { Button } from '../components/button';
import { Dialog } from '../components/dialog';
import { TextField, textOf } from '../components/fields';
import { JsonField } from '../components/json-field';
import { LongText } from '../components/long-text';
import { FormError, notify } from '../components/notice';
import { Payload } from '../components/payload';
import { typedJson } from '../lib/format/json';
import { capitalize, listOf } from '../lib/format/text';
import { awaitedRequests, isPending, newerStatus, requestStyle, statusText } from '../lib/run/requests';

export function RequestDialog({ run }: { run: Run }) {
  const awaited = awaitedRequests(run);
  const [name, setName] = useState(awaited[0] ?? '');
  const { status, error, send, withdraw } = useRequest(run.id);
  const submit = async (form: FormData) => {
    await send({ name: textOf(form, 'name'), input: typedJson(textOf(form, 'input') || 'null') });
    return false; // The dialog stays open with the outcome.
  };
  return (
    <Dialog
      title={`Send a request to ${run.id}`}
      action={status ? 'Send another' : 'Send'}
      busyAction={status && 'Waiting…'}
      dismiss="Close"
      onSubmit={submit}
    >
      <TextField
        name="name"
        label="Name"
        required
        list="requests"
        value={name}
        onInput={(event) => setName(event.currentTarget.value)}
        spellcheck={false}
        hint={
          awaited.length
            ? `${run.entity ? 'The entity handles' : 'The run is waiting for'} ${listOf(awaited, run.entity ? 'and' : 'or')}.`
            : 'The run is not waiting for a request at the moment.'
        }
      />
      <datalist id="requests">
        {awaited.map((name) => (
          <option key={name} value={name} />
        ))}
      </datalist>
      <JsonField name="input" label="Input" hint="JSON. An empty field sends null." />
      <div aria-live="polite">{status && <Status status={status} onWithdraw={withdraw} />}</div>
      {error && <FormError key={error} text={error} />}
    </Dialog>
  );
}

function useRequest(runId: string) {
  const [status, setStatus] = useState<RequestStatus>();
  const [error, setError] = useState('');
  const [closed] = useState(() => new AbortController());
  /** A request that may have arrived, although no node has confirmed it. */
  const unconfirmed = useRef<NewRequest | null>(null);
  const latest = useRef(status);
  latest.current = status;
  useEffect(
    () => () => {
      closed.abort();
      const left = latest.current;
      if (left && isPending(left)) notify(`Request ${left.name} stays open. Its ID is ${left.id}.`);
    },
    [],
  );

  const show = (arrived: RequestStatus) => {
    setStatus((known) => newerStatus(known, arrived));
    refreshReads();
  };
  const send = async ({ name, input }: Omit<NewRequest, 'id'>) => {
    const last = unconfirmed.current;
    const request =
      last?.name === name && last.input.text === input.text ? last : { id: newKey(), name, input };
    unconfirmed.current = request;
    setStatus(undefined);
    setError('');
    try {
      const sent = await sendRequest(runId, request);
      unconfirmed.current = null;
      show(sent);
      await followRequest(sent, closed.signal, show);
    } catch (caught) {
      const task = unconfirmed.current ? `send ${name}` : `get the outcome of ${name}`;
      const advice = isTemporary(caught) ? ' If you send it again unchanged, it is handled only once.' : '';
      setError(`Could not ${task}: ${(caught as Error).message.replace(/\.$/, '')}.${advice}`);
    }
  };
  const withdraw = async (queued: RequestStatus) => {
    setError('');
    try {
      const withdrawn = await withdrawRequest(queued);
      // The request may have got its outcome meanwhile, and the user may have sent the next one.
      if (latest.current?.id === queued.id) show(withdrawn);
    } catch (caught) {
      setError(`Could not withdraw ${queued.name}: ${(caught as Error).message}`);
    }
  };
  return { status, error, send, withdraw };
}

function Status({
  status,
  onWithdraw,
}: {
  status: RequestStatus;
  onWithdraw: (status: RequestStatus) => void;
}) {
  const { id, state, explanation, reply } = status;
  const box = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => {
    // The focus would otherwise be lost together with the button that withdraws.
    if (document.activeElement === document.body) box.current?.focus();
  }, [state]);
  return (
    <div ref={box} class="request-status" tabIndex={-1}>
      <p>
        <Badge {...requestStyle(state)} /> <LongText text={statusText(status)} />
      </p>
      {explanation && (
        // Its durations change all the time.
        <p class="faint" aria-live="off">
          <LongText text={capitalize(explanation)} />
        </p>
      )}
      {state === 'replied' &&
        (sessionState.value.session?.payloads === false ? (
          <p class="hint">Your role does not permit to see payloads.</p>
        ) : (
          <Payload value={reply} what="the reply" />
        ))}
      <p class="hint">
        ID <span class="id">{id}</span>
      </p>
      {state === 'queued' && <Button onClick={() => onWithdraw(status)}>Withdraw</Button>}
    </div>
  );
}
