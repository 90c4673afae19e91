/** Saves a run with its journal as a file, to keep it or to replay it. */
import { read, readText } from '../api/client';
import { seesPayloads } from '../api/session';
import { CopyButton } from '../components/copy-button';
import { Dialog } from '../components/dialog';
import { perform } from '../components/notice';
import { commandFor, shellWord } from '../lib/format/shell';
import { exportOf, fileNameOf } from '../lib/run/run-export';

/** The browser has to begin the download before the data is released. */
const RELEASE_AFTER_MS = 60_000;

export function ExportDialog({ id, workflow }: { id: string; workflow: string }) {
  const fileName = fileNameOf(id);
  const command = `${commandFor('run export --redact', id)} > ${shellWord(fileName)}`;
  const save = () =>
    perform(
      `export ${id}`,
      async () => download(fileName, await readExport(id)),
      () => `Exported ${id} as ${fileName}.`,
    );
  return (
    <Dialog title={`Export ${id}`} action="Download" onSubmit={save}>
      <div class="prose">
        {!seesPayloads(workflow) ? (
          <p>
            The file has the run and its journal as JSON. Your role does not permit to see payloads, so the
            file has none, and cannot be replayed.
          </p>
        ) : (
          <p>
            The file has the run and its journal as JSON, with all inputs and outputs.{' '}
            <code>holdfast replay</code> and your tests can replay it.
          </p>
        )}
        <p>To share the run without the data of your users, use the command line:</p>
        <pre class="code commands">{command}</pre>
        <CopyButton text={command} what="command" />
      </div>
    </Dialog>
  );
}

async function readExport(id: string): Promise<string> {
  const [{ version }, run] = await Promise.all([
    read('/cluster', {}),
    readText('/runs/{id}', { id, input: true }),
  ]);
  // A restart in the meantime must not mix the journals of two generations.
  const { generation, entity } = JSON.parse(run);
  return exportOf(
    version,
    run,
    (from) => readText('/runs/{id}/journal', { id, generation, from, payloads: true }),
    entity ? () => readText('/runs/{id}/state', { id }) : undefined,
  );
}

function download(fileName: string, text: string) {
  const link = document.createElement('a');
  link.href = URL.createObjectURL(new Blob([text], { type: 'application/json' }));
  link.download = fileName;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), RELEASE_AFTER_MS);
}
