/** The items, steps and child runs that have failed for good, above a timeline on which they would be lost. */
import { useState } from 'preact/hooks';
import { isAbout } from '../api/refresh';
import type { Run } from '../api/types';
import { useRead } from '../api/use-read';
import { Button } from '../components/button';
import { LongText } from '../components/long-text';
import { Section } from '../components/section';
import { type Column, Table } from '../components/table';
import { formatNumber } from '../lib/format/text';
import { placeHref, type RunPlace } from '../lib/links/run-link';
import { type Failure, failuresOf, lacksFailedItems } from '../lib/run/failures';
import type { Lane } from '../lib/timeline/timeline';

const SHOWN_AT_FIRST = 10;

interface Props {
  run: Run;
  lanes: Lane[];
  place: RunPlace;
  /** Whether the journal has earlier rows than those of these lanes. */
  isCut: boolean;
}

export function Failures({ run: { id, generation }, lanes, place, isCut }: Props) {
  const [showsAll, setShowsAll] = useState(false);
  const path = lanes.some(lacksFailedItems) ? '/runs/{id}/attempts' : null;
  const { data } = useRead(path, { id, generation }, { on: isAbout(id) });
  const failures = failuresOf(lanes, data?.attempts ?? []);
  if (!failures.length) return null;
  const shown = showsAll ? failures : failures.slice(0, SHOWN_AT_FIRST);
  const columns: Column<Failure>[] = [
    {
      name: 'Step',
      kind: 'name',
      cell: ({ lane, item }) => (
        <a href={placeHref({ ...place, step: lane.entry })}>
          {lane.name}
          {item !== undefined && `, item ${item}`}
        </a>
      ),
    },
    { name: 'Error', kind: 'long', cell: ({ error }) => <LongText text={error} /> },
  ];
  return (
    <Section title={`${formatNumber(failures.length)} failed`}>
      <Table
        caption="Failures"
        columns={columns}
        rows={shown}
        keyOf={({ lane, item }) => `${lane.entry} ${item}`}
      />
      {shown.length < failures.length && <Button onClick={() => setShowsAll(true)}>Show all</Button>}
      {isCut && <p class="hint">Earlier rows of the journal may have more.</p>}
    </Section>
  );
}
