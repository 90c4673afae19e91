/** The state of an entity, which operators can replace, or that of a loop at its last fold. */
import { useState } from 'preact/hooks';
import { refreshReads } from '../api/cached-read';
import { change } from '../api/client';
import { isAbout } from '../api/refresh';
import { permits, seesPayloads } from '../api/session';
import type { EntityState, JournalRow, Run } from '../api/types';
import { useRead } from '../api/use-read';
import { Dialog, DialogButton } from '../components/dialog';
import { ReasonField, textOf } from '../components/fields';
import { JsonField } from '../components/json-field';
import { Empty, Loaded } from '../components/loaded';
import { perform } from '../components/notice';
import { Payload } from '../components/payload';
import { Section } from '../components/section';
import { Ago } from '../components/time';
import { sizeOf } from '../lib/format/encoded';
import { stringify, typedJson } from '../lib/format/json';
import { plural } from '../lib/format/text';

/** No event says that the state was replaced. */
const REFRESH_INTERVAL_MS = 10_000;

const foldIn = (row?: JournalRow) => row?.intents.find((intent) => intent.kind === 'fold');

export function State({ run, rows }: { run: Run; rows: JournalRow[] }) {
  if (!seesPayloads(run.workflow))
    return (
      <Section title="State">
        <Empty>Your role does not permit to see payloads.</Empty>
      </Section>
    );
  if (run.entity) return <StoredState run={run} />;
  const fold = rows.find(foldIn);
  return fold ? <FoldedState run={run} row={fold} /> : null;
}

function FoldedState({ run: { id, generation }, row }: { run: Run; row: JournalRow }) {
  const reading = useRead('/runs/{id}/journal', {
    id,
    generation,
    from: row.seq,
    page_size: 1,
    payloads: true,
  });
  return (
    <Section title="State at the last fold" aside={<Ago at={row.at} />}>
      <Loaded reading={reading} what="the state">
        {({ rows }) => <Value state={foldIn(rows[0])?.state ?? null} />}
      </Loaded>
      <p class="hint">The requests below came later, and may have changed it.</p>
    </Section>
  );
}

function StoredState({ run: { id, ended, workflow } }: { run: Run }) {
  const reading = useRead('/runs/{id}/state', { id }, { on: isAbout(id), everyMs: REFRESH_INTERVAL_MS });
  const stored = reading.data;
  // The console has no codec, so it would store an encrypted state as plain text.
  const isPlain = stored && sizeOf(stored.state) === null && !stored.patches.length;
  const replace = isPlain && !ended && permits('operator', workflow) && (
    <DialogButton dialog={<ReplaceDialog id={id} stored={stored} />}>Replace…</DialogButton>
  );
  return (
    <Section title="State" aside={replace}>
      <Loaded reading={reading} what="the state">
        {({ initial, state, patches }) => (
          <>
            {initial ? (
              <Empty>The entity has its initial state, which only its workers know.</Empty>
            ) : (
              <Value state={state} />
            )}
            {patches.length > 0 && (
              <details>
                <summary>
                  The state above lacks {plural(patches.length, 'later change')}, which a codec has encoded
                </summary>
                {patches.map((patch, index) => (
                  <Payload key={index} value={patch} what={`change ${index + 1}`} />
                ))}
              </details>
            )}
          </>
        )}
      </Loaded>
    </Section>
  );
}

function Value({ state }: { state: unknown }) {
  return (
    <div class="entity-state">
      <Payload value={state} what="the state" />
    </div>
  );
}

function ReplaceDialog({ id, stored }: { id: string; stored: EntityState }) {
  // The page goes on reading. The revision has to stay that of the text, or a newer change would be overwritten.
  const [revision] = useState(stored.revision);
  const [text, setText] = useState(() => (stored.initial ? '' : stringify(stored.state, 2)));
  const replace = (form: FormData) =>
    perform(
      `replace the state of ${id}`,
      () =>
        change(
          'put',
          '/runs/{id}/state',
          { id },
          { state: typedJson(text), revision, reason: textOf(form, 'reason') },
        ),
      () => `Replaced the state of ${id}.`,
    ).finally(refreshReads);
  return (
    <Dialog title={`Replace the state of ${id}?`} action="Replace state" isDangerous onSubmit={replace}>
      <p>The old state is not kept. Nothing is replaced if it has changed since you opened this dialog.</p>
      <JsonField label="State" required text={text} onText={setText} />
      <ReasonField required />
    </Dialog>
  );
}
