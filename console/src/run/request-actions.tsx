/** What an operator can do with a request that has no outcome yet. */

import { useState } from 'preact/hooks';
import { change } from '../api/client';
import type { Run } from '../api/types';
import { Dialog, DialogButton } from '../components/dialog';
import { Checkbox, TextField, textOf } from '../components/fields';
import { perform } from '../components/notice';
import { plural } from '../lib/format/text';
import type { ListedRequest } from '../lib/run/request-history';

interface Props {
  run: Run;
  request: ListedRequest;
}

export function RequestActions(props: Props) {
  const { state } = props.request;
  const canRefuse = props.run.entity && (state === 'queued' || state === 'received');
  return (
    <div class="actions">
      <DialogButton isHidden={!canRefuse} dialog={<RefuseDialog {...props} />}>
        Refuse…
      </DialogButton>
      <DialogButton isHidden={state !== 'queued'} dialog={<WithdrawDialog {...props} />}>
        Withdraw…
      </DialogButton>
    </div>
  );
}

function RefuseDialog({ run: { id, entity }, request: { id: key, name } }: Props) {
  const lasting = entity?.request_in_progress === key && entity.lasting_steps?.join(', ');
  const refuse = (form: FormData) =>
    perform(
      `refuse ${name}`,
      () =>
        change('post', '/runs/{id}/replies/{key}/refuse', { id, key }, { reason: textOf(form, 'reason') }),
      () => `${id} refuses request ${name}.`,
    );
  return (
    <Dialog title={`Refuse request ${name}?`} action="Refuse request" isDangerous onSubmit={refuse}>
      <p>
        The undos of its steps run, and its caller gets the code CANCELLED. The entity keeps its state, and
        goes on with the next request.
      </p>
      {lasting && <p class="warning">These stay done, and its state will not show them: {lasting}</p>}
      <TextField name="reason" label="Reason" hint="Optional. The caller gets it as the message." />
    </Dialog>
  );
}

function WithdrawDialog({ run: { id }, request: { id: key, name } }: Props) {
  const [isForAll, setIsForAll] = useState(false);
  const withdraw = async () => {
    if (isForAll) return (await change('delete', '/runs/{id}/requests/{name}', { id, name })).withdrawn;
    await change('delete', '/runs/{id}/replies/{key}', { id, key });
    return 1;
  };
  const submit = () =>
    perform(`withdraw ${name}`, withdraw, (count) => `Withdrew ${plural(count, 'request')}.`);
  return (
    <Dialog title={`Withdraw request ${name}?`} action="Withdraw" isDangerous onSubmit={submit}>
      <p>The request is never handled, even if its caller sends it again with the same ID.</p>
      <Checkbox
        label={`Withdraw all queued requests named ${name}`}
        isChecked={isForAll}
        onToggle={setIsForAll}
      />
    </Dialog>
  );
}
