/** The journal of a run, row by row. */
import type { JournalRow } from '../api/types';
import { Icon } from '../components/badge';
import { Button } from '../components/button';
import { Checkbox } from '../components/fields';
import { Empty } from '../components/loaded';
import { LongText } from '../components/long-text';
import { Payload } from '../components/payload';
import { Section } from '../components/section';
import { type Column, Table } from '../components/table';
import { formatNumber } from '../lib/format/text';
import { formatMoment, formatTime } from '../lib/format/time';
import { type JournalContext, type JournalLine, journalLines } from '../lib/run/journal';

interface Props {
  rows: JournalRow[];
  context: JournalContext;
  /** Whether the journal has earlier rows than these. */
  isCut: boolean;
  onShowEarlier: () => void;
  hasPayloads: boolean;
  onTogglePayloads: (isOn: boolean) => void;
}

export function JournalSection({
  rows,
  context,
  isCut,
  onShowEarlier,
  hasPayloads,
  onTogglePayloads,
}: Props) {
  return (
    <Section
      title="Journal"
      aside={<Checkbox label="Show payloads" isChecked={hasPayloads} onToggle={onTogglePayloads} />}
    >
      {isCut && (
        <Empty>
          Showing the newest {formatNumber(rows.length)} rows.{' '}
          <Button class="quiet" onClick={onShowEarlier}>
            Show earlier rows
          </Button>
        </Empty>
      )}
      {rows.length === 0 ? (
        <Empty>No events yet.</Empty>
      ) : (
        <Table
          kind="journal"
          caption="Journal"
          columns={columnsFor(rows, context, hasPayloads)}
          rows={rows}
          keyOf={(row) => row.seq}
        />
      )}
    </Section>
  );
}

function columnsFor(rows: JournalRow[], context: JournalContext, hasPayloads: boolean): Column<JournalRow>[] {
  const dayOf = (row?: JournalRow) => row && new Date(row.at).toDateString();
  const hasDays = dayOf(rows[0]) !== dayOf(rows.at(-1));
  return [
    { name: 'Row', kind: 'number faint', cell: (row) => row.seq },
    {
      name: 'Time',
      kind: 'faint',
      cell: ({ at, position }) => (
        <time class="code" dateTime={at} title={`${formatMoment(at)}, log position ${position}`}>
          {formatTime(at, hasDays)}
        </time>
      ),
    },
    {
      name: 'Event',
      kind: 'long',
      cell: (row) => <Lines lines={journalLines(row, context)} hasPayloads={hasPayloads} />,
    },
  ];
}

function Lines({ lines, hasPayloads }: { lines: JournalLine[]; hasPayloads: boolean }) {
  return (
    <ul class="journal-lines">
      {lines.map(({ icon, tone, text, detail, payload }, index) => (
        <li key={index}>
          <span class={`tone-${tone}`}>
            <Icon name={icon} />
          </span>{' '}
          <LongText text={text} />{' '}
          {detail && (
            <span class="faint">
              · <LongText text={detail} />
            </span>
          )}
          {hasPayloads && payload !== undefined && <Payload value={payload} what={`payload of ${text}`} />}
        </li>
      ))}
    </ul>
  );
}
