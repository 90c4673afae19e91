/** The form that starts a run. */
import { useLayoutEffect, useState } from 'preact/hooks';
import { useLocation } from 'preact-iso/router';
import { change } from '../api/client';
import { currentNode } from '../api/nodes';
import { isWorkerChange } from '../api/refresh';
import { permits } from '../api/session';
import type { Run, Workflow } from '../api/types';
import { useRead } from '../api/use-read';
import { sizeOf } from '../lib/format/encoded';
import { joined } from '../lib/format/text';
import { attributeLines, attributesOf } from '../lib/forms/attributes';
import { toText } from '../lib/forms/form-fields';
import { type StartValues, startHref } from '../lib/links/start-link';
import { runHref } from '../lib/lists/filters';
import { CopyButton } from './copy-button';
import { SubmitButton } from './dialog';
import { AttributesField, CHOOSE, type Option, SelectField, TextField } from './fields';
import { FormError, notify } from './notice';
import { ValueForm, valueFrom } from './value-form';

/** No event announces the workflows of a worker, or a change of their versions. */
const INTERVAL_MS = 2_000;
/** Browsers limit how often a page may change its address, and how long that may be. */
const REMEMBER_AFTER_MS = 300;
const LINK_LENGTH_MAX = 500_000;

export function useWorkflows() {
  return useRead('/workflows', {}, { on: isWorkerChange, everyMs: INTERVAL_MS });
}

interface Props {
  workflows: Workflow[];
  initial?: StartValues;
  /** The run that is run again. */
  original?: Run | undefined;
  /** Gets the address with the current values. */
  onAddress?: (address: string) => void;
}

export function StartForm({ workflows, initial = {}, original, onAddress }: Props) {
  const { route } = useLocation();
  const names = [...new Set(workflows.map(({ name }) => name))].filter((name) => permits('operator', name));
  // Only what was given or typed. The original run supplies the rest.
  const [values, setValues] = useState({
    ...(names.length === 1 && !original && { workflow: names[0] }),
    ...initial,
  });
  const [suffix] = useState(() => Math.random().toString(36).slice(2, 12));
  const [isBusy, setIsBusy] = useState(false);
  const [error, setError] = useState('');
  const set = (changed: StartValues) => setValues((current) => ({ ...current, ...changed }));

  const name = original?.workflow ?? values.workflow ?? '';
  const workflow = workflows.find((workflow) => workflow.name === name);
  const schema = workflow?.versions.find(({ version }) => version === workflow.current)?.input_schema;
  const isEncoded = sizeOf(original?.input) !== null;
  const originalInput = isEncoded ? undefined : original?.input;
  const originalAttributes = attributeLines(original?.attributes ?? {});
  const { attributes = originalAttributes, tenant = original?.tenant ?? '' } = values;
  const newId = `${name}-${suffix}`;
  const { serial_key, priority, timeout } = original ?? {};
  const kept = joined([
    serial_key && `serial key ${serial_key}`,
    !!priority && `priority ${priority}`,
    timeout && `time limit ${timeout}`,
  ]);

  const link = startHref(values);
  const isTooLong = link.length > LINK_LENGTH_MAX;
  const remember = (values: StartValues) =>
    onAddress?.(startHref(isTooLong ? { ...values, input: undefined } : values));
  useLayoutEffect(() => {
    const timer = setTimeout(() => remember(values), REMEMBER_AFTER_MS);
    return () => clearTimeout(timer);
  }, [link]);

  const submit = async (event: SubmitEvent) => {
    event.preventDefault();
    if (isBusy) return;
    const form = new FormData(event.target as HTMLFormElement);
    const id = values.id?.trim() || newId;
    // Until the run has started, the field and the address have the ID. So another try starts no second run, even after a reload.
    set({ id });
    remember({ ...values, id });
    setError('');
    setIsBusy(true);
    try {
      const input = valueFrom(schema, form);
      const order = { serial_key, priority, timeout, tenant: tenant.trim() || undefined };
      const body = { workflow: name, id, input, attributes: attributesOf(attributes), ...order };
      const started = await change('post', '/runs', {}, body);
      const isNew = started.created || id !== values.id?.trim();
      notify(
        isNew ? `Started ${id}.` : `${id} was already started with this input. No second run was started.`,
      );
      // The user may have left the page in the meantime.
      if (!(event.target as Element).isConnected) return;
      remember(values);
      route(runHref(started.id));
    } catch (caught) {
      setError(`Could not start the run: ${(caught as Error).message}`);
      setIsBusy(false);
    }
  };

  return (
    <form class="start" onSubmit={submit}>
      <SelectField
        label="Workflow"
        hint={name && versionHint(workflow)}
        options={[...new Set(original ? [name] : [name, ...names].sort())].map(
          (name): Option => (name ? [name, name] : CHOOSE),
        )}
        value={name}
        onChoose={(workflow) => set({ workflow, input: undefined, id: undefined })}
        required
      />
      {name && (
        <>
          {isEncoded && (
            <p class="warning">A codec has encoded the input of {original?.id}, so enter it again.</p>
          )}
          <div class="input" role="group" aria-label="Input">
            <ValueForm
              key={name}
              schema={schema}
              label="Input"
              initial={values.input ?? toText(originalInput)}
              original={originalInput}
              onText={(input) => set({ input })}
            />
          </div>
          <TextField
            label="Run ID"
            hint="Optional. The same ID and input never start a second run."
            placeholder={newId}
            spellcheck={false}
            value={values.id ?? ''}
            onInput={(event) => set({ id: event.currentTarget.value })}
          />
          <TextField
            label="Tenant"
            hint="Optional. A customer or a team. Tenants take turns."
            isChanged={original && tenant.trim() !== (original.tenant ?? '')}
            spellcheck={false}
            value={tenant}
            onInput={(event) => set({ tenant: event.currentTarget.value })}
          />
          <AttributesField
            hint={`Optional. One on each line, such as customer=ada.${kept && ` The run keeps: ${kept}.`}`}
            isChanged={original && attributes.trim() !== originalAttributes}
            text={attributes}
            onText={(attributes) => set({ attributes })}
          />
          {error && <FormError text={error} />}
          <div class="buttons">
            <SubmitButton isBusy={isBusy}>Start run</SubmitButton>
            {isTooLong ? (
              <span class="hint">The input is too large for a link.</span>
            ) : (
              <CopyButton text={(currentNode.value || location.origin) + link} what="link" />
            )}
          </div>
        </>
      )}
    </form>
  );
}

function versionHint(workflow: Workflow | undefined): string {
  if (!workflow) return 'No worker has registered this workflow. Check its name.';
  const { current, ramp, versions } = workflow;
  const isServed = versions.some(({ version, served }) => version === current && served);
  const share = ramp ? `, and ${ramp.percent}% of them v${ramp.version}` : '';
  return `New runs use v${current}${share}.${isServed ? '' : ' It has no worker, so the run will wait for one.'}`;
}
