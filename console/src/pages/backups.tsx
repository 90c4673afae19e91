/** The backups of the cluster. Every key sees when the last one was made, and an admin sees all of them. */
import { useEffect } from 'preact/hooks';
import { permits } from '../api/session';
import type { Backup } from '../api/types';
import { useRead } from '../api/use-read';
import { CopyButton } from '../components/copy-button';
import { Empty, Loaded } from '../components/loaded';
import { PageHeader } from '../components/page-header';
import { Section } from '../components/section';
import { type Column, Table } from '../components/table';
import { Ago, Moment } from '../components/time';
import { shellWord } from '../lib/format/shell';
import { formatSize, joined, plural } from '../lib/format/text';

/** For each list, the node reads the place of the backups, which may be far away. */
const LIST_INTERVAL_MS = 60_000;
const STATE_INTERVAL_MS = 5_000;
const SHOWN_MAX = 500;

const COLUMNS: Column<Backup>[] = [
  { name: 'Backup', cell: ({ id }) => <span class="id">{id}</span> },
  { name: 'Cluster', kind: 'name wide faint', cell: ({ cluster }) => cluster },
  { name: 'Data up to', kind: 'number', cell: ({ until }) => <Moment at={until} /> },
  { name: 'Size', kind: 'number', cell: ({ bytes }) => formatSize(bytes) },
  { name: 'New', kind: 'number', cell: ({ new_bytes }) => formatSize(new_bytes) },
  { name: 'Made by', kind: 'number faint', cell: ({ node, release }) => `n${node}, ${release}` },
];

export function BackupsPage() {
  const last = useRead('/cluster', {}, { everyMs: STATE_INTERVAL_MS }).data?.last_backup;
  return (
    <>
      <PageHeader title="Backups">
        {last === null && 'This cluster has made none.'}
        {last && (
          <>
            The last one was made <Ago at={last} />.
          </>
        )}
      </PageHeader>
      {permits('admin') ? (
        <BackupList last={last} />
      ) : (
        <section class="sheet">
          <Empty>Only an admin can list the backups.</Empty>
        </section>
      )}
    </>
  );
}

function BackupList({ last }: { last: string | null | undefined }) {
  const listing = useRead('/backups', {}, { everyMs: LIST_INTERVAL_MS });
  const settings = useRead('/cluster/settings', {}, { everyMs: STATE_INTERVAL_MS }).data?.settings;
  const setting = (name: string) => settings?.find((one) => one.name === name && one.is_set)?.value;
  useEffect(listing.refresh, [last, setting('backup.to')]);
  const plan = joined([
    setting('backup.every') && `backup.every=${setting('backup.every')}`,
    setting('backup.keep') && `backup.keep=${setting('backup.keep')}`,
  ]);
  return (
    <Loaded reading={listing} what="the backups">
      {({ place, backups, damaged }) =>
        place === null ? (
          <Command
            title="No place for backups is set"
            command="holdfast cluster set backup.to=s3://backups/orders"
          >
            Name a bucket, or a folder that all nodes share. The cluster then makes backups by itself.
          </Command>
        ) : (
          <>
            {damaged.map((why) => (
              <p key={why} class="error name">
                {why}
              </p>
            ))}
            <Section
              title={
                <span class="name">
                  {plural(backups.length, 'backup')} in {place}
                </span>
              }
              aside={<span class="faint">{plan}</span>}
            >
              <Table
                caption="Backups, newest first"
                columns={COLUMNS}
                rows={backups.slice(0, SHOWN_MAX)}
                keyOf={({ id }) => id}
                empty="None yet."
              />
              {backups.length > SHOWN_MAX && (
                <p class="more">
                  These are the newest {SHOWN_MAX}. <code>holdfast backup list</code> has all of them.
                </p>
              )}
            </Section>
            {backups.length > 0 && (
              <Command
                title="Check the newest one"
                command={`holdfast backup verify --from ${shellWord(place)}`}
              >
                This restores it into a temporary folder, and checks all of its data.
              </Command>
            )}
          </>
        )
      }
    </Loaded>
  );
}

function Command({ title, command, children }: { title: string; command: string; children: string }) {
  return (
    <Section title={title} aside={<CopyButton text={command} what="command" />}>
      <p>{children}</p>
      <pre class="code commands">{command}</pre>
    </Section>
  );
}
