/** The timeline of a run as a chart with a lane for each step, map, child run, timer, wait, request and undo, or as a table. */

import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { RUN_DETAILS } from '../api/refresh';
import type { Run } from '../api/types';
import { useRead } from '../api/use-read';
import { Icon } from '../components/badge';
import { Checkbox } from '../components/fields';
import { beginningOf } from '../components/long-text';
import { Section } from '../components/section';
import { type Column, Table } from '../components/table';
import { now } from '../components/time';
import { formatNumber, joined, plural } from '../lib/format/text';
import { formatDuration } from '../lib/format/time';
import { placeHref, type RunPlace } from '../lib/links/run-link';
import { itemsText } from '../lib/run/attempts';
import { targetOf } from '../lib/run/journal';
import {
  type AxisSection,
  labelRows,
  positionOf,
  tickLabels,
  ticksOf,
  timeAxis,
} from '../lib/timeline/time-axis';
import {
  hasFailed,
  isWork,
  LANES_MAX,
  type Lane,
  laneOfRun,
  laneStatus,
  type Marker,
  type Period,
  periodLabel,
} from '../lib/timeline/timeline';

const TICKS_MAX = 6;
const TICK_WIDTH_PX = 80;
/** The label of a tick further to the right would be cut off. */
const LABELLED_TICK_MAX = 0.95;
/** With more children than this, those that they have started in turn are only on their own pages. */
const CHILDREN_WITH_TREE_MAX = 10;
const LEVELS_MAX = 3;
/** The width of a marker's label. Longer labels are cut. */
const [CHARACTER_PX, PADDING_PX, LABEL_PX_MAX] = [6.5, 16, 280];

interface Props {
  run: Run;
  lanes: Lane[];
  markers: Marker[];
  place: RunPlace;
}

export function Timeline(props: Props) {
  const [isTable, setIsTable] = useState(false);
  const View = isTable ? TableView : Chart;
  return (
    <Section
      title="Timeline"
      aside={<Checkbox label="Table view" isChecked={isTable} onToggle={setIsTable} />}
    >
      <div class="timeline">
        <View {...props} />
      </div>
    </Section>
  );
}

/** The attributes of the link that opens the panel of a lane. */
function linkTo({ entry, kind, name, intent }: Lane, place: RunPlace) {
  // A run that a child has started in turn has a page of its own, and the wait for a turn has nothing.
  if (!intent && kind !== 'undo') return kind === 'child' ? { href: placeHref({ id: name }) } : {};
  const isOpen = entry === place.step;
  return {
    href: placeHref({ ...place, step: entry }),
    'data-row': true,
    'aria-current': isOpen || undefined,
    // Tab leads from the lane into its panel.
    tabIndex: isOpen || place.step === undefined ? 0 : -1,
  };
}

function useWidth() {
  const element = useRef<HTMLDivElement>(null);
  const [widthPx, setWidthPx] = useState(800);
  useLayoutEffect(() => {
    const observer = new ResizeObserver(([entry]) => entry && setWidthPx(entry.contentRect.width));
    if (element.current) observer.observe(element.current);
    return () => observer.disconnect();
  }, []);
  return { element, widthPx };
}

function Chart({ lanes, markers, run, place }: Props) {
  const { element, widthPx } = useWidth();
  const start = Date.parse(run.started);
  const end = run.ended ? Date.parse(run.ended) : Math.max(now.value, start + 1);
  const moments = lanes.flatMap((lane) => [lane.from, lane.to ?? end, ...lane.periods.map((p) => p.from)]);
  const known = [...moments, ...markers.map((marker) => marker.at)].filter((moment) => moment < end);
  const work = lanes.flatMap((lane) => lane.periods).filter(isWork);
  const axis = timeAxis(
    [start, end, ...known],
    work.map(({ from, to }) => ({ from, to: to ?? end })),
  );
  const ticks = ticksOf(axis, Math.min(TICKS_MAX, widthPx / TICK_WIDTH_PX));
  const tickTexts = tickLabels(ticks);
  const shown = lanes.filter(({ entry }, index) => index >= lanes.length - LANES_MAX || entry === place.step);
  const labels = markers.map(({ at, text }) => {
    const position = positionOf(axis, at);
    const room = Math.min(LABEL_PX_MAX / widthPx, Math.max(position, 1 - position));
    const width = Math.min((text.length * CHARACTER_PX + PADDING_PX) / widthPx, room);
    // Without room on the right of its line, a label is on the left.
    const isLeft = width > 1 - position;
    return { position, isLeft, left: isLeft ? position - width : position, width, roomPx: room * widthPx };
  });
  const rows = labelRows(labels);
  const hasTree = shown.filter((lane) => lane.kind === 'child').length <= CHILDREN_WITH_TREE_MAX;
  return (
    <>
      {lanes.length > shown.length && (
        <p class="faint">
          Showing the last {LANES_MAX} of {formatNumber(lanes.length)} lines. “Table view” has all of them.
        </p>
      )}
      <div ref={element} class="lanes" style={{ '--rows': Math.max(-1, ...rows) + 1 }}>
        {ticks.map(({ moment, elapsedMs }, index) => (
          <span key={elapsedMs} class="tick" style={{ left: percent(positionOf(axis, moment)) }}>
            {positionOf(axis, moment) <= LABELLED_TICK_MAX && tickTexts[index]}
          </span>
        ))}
        {axis
          .filter((section) => section.isCut)
          .map(({ from, to, left, width }) => (
            <span key={from} class="cut" style={{ left: percent(left), width: percent(width) }}>
              <span>{formatDuration(to - from)}</span>
            </span>
          ))}
        {markers.map(({ at, kind, text }, index) => (
          <span
            key={`${at}${text}`}
            class={`marker ${kind} ${labels[index]?.isLeft ? 'left' : ''}`}
            style={{ left: percent(labels[index]?.position ?? 0), '--row': rows[index] }}
          >
            <span class="marker-text" title={text} style={{ maxWidth: `${labels[index]?.roomPx}px` }}>
              {text}
            </span>
          </span>
        ))}
        {shown.map((lane) => (
          <LaneTree
            key={`${lane.entry}${lane.kind}`}
            lane={lane}
            axis={axis}
            end={end}
            place={place}
            depth={0}
            levels={hasTree ? LEVELS_MAX : 0}
          />
        ))}
      </div>
      <Legend lanes={shown} />
    </>
  );
}

const ENDED_LABELS: Record<string, string> = { leased: 'ran', handling: 'handled a request', map: 'map' };

/** Gives the bars of a lane that has ended the colour of its outcome. */
function colourOf(lane: Lane): string {
  return lane.to === null ? '' : `ended tone-${laneStatus(lane).tone}`;
}

/** The states that the chart shows, each as in the last lane that has it. */
function Legend({ lanes }: { lanes: Lane[] }) {
  const samples = new Map<string, { state: string; lane: Lane }>();
  for (const lane of lanes) {
    for (const period of lane.periods) {
      const { state } = period;
      if (hasFailed(period, lane)) samples.set('failed attempt', { state: 'leased failed', lane });
      else samples.set((lane.to !== null && ENDED_LABELS[state]) || periodLabel(state), { state, lane });
    }
  }
  return (
    <ul class="legend">
      {[...samples].map(([label, { state, lane }]) => (
        <li key={label}>
          <span class={`sample ${colourOf(lane)}`}>
            <span class={`period ${state}`} />
          </span>
          {label}
        </li>
      ))}
      {lanes.some((lane) => lane.isUndone) && (
        <li>
          <Icon name="rewind" /> undone
        </li>
      )}
    </ul>
  );
}

function percent(fraction: number): string {
  return `${(fraction * 100).toFixed(2)}%`;
}

interface LaneProps {
  lane: Lane;
  axis: AxisSection[];
  end: number;
  place: RunPlace;
  /** The number of children above it. */
  depth: number;
}

/** A lane. Below a child run are those that it has started in turn, down to this number of levels. */
function LaneTree({ lane, depth, levels, ...chart }: LaneProps & { levels: number }) {
  const hasChildren = lane.kind === 'child' && !lane.isRefused && levels > 0;
  const query = { parent: lane.name, page_size: CHILDREN_WITH_TREE_MAX };
  const { data } = useRead(hasChildren ? '/runs' : null, query, RUN_DETAILS);
  const children = [...(data?.runs ?? [])].reverse().map(laneOfRun);
  return (
    <>
      <LaneRow lane={lane} depth={depth} {...chart} />
      {children.map((child) => (
        <LaneTree key={child.name} lane={child} depth={depth + 1} levels={levels - 1} {...chart} />
      ))}
    </>
  );
}

function LaneRow({ lane, axis, end, place, depth }: LaneProps) {
  const { kind, name, periods, attempts, to, items, isUndone } = lane;
  const { label, icon, tone } = laneStatus(lane);
  const position = (moment: number | null) => positionOf(axis, moment ?? end);
  return (
    <a
      class={`lane lane-${kind} ${isUndone ? 'undone' : ''} ${colourOf(lane)}`}
      style={{ '--depth': depth }}
      {...linkTo(lane, place)}
    >
      <span class="lane-name">{isUndone ? <s>{name}</s> : name}</span>
      <span class="hidden">{label}</span>
      <span class="lane-line" aria-hidden="true">
        {periods.map((period) => {
          const left = position(period.from);
          return (
            <span
              key={`${period.from}${period.state}`}
              class={`period ${period.state} ${hasFailed(period, lane) ? 'failed' : ''}`}
              style={{
                left: percent(left),
                width: percent(position(period.to) - left),
                '--progress': items && percent((items.done + items.failed) / Math.max(items.all, 1)),
              }}
              title={joined([periodText(period, end), items && itemsText(items), remarkOn(lane)])}
            >
              {period.state === 'leased' && attempts > 1 && <b>{period.attempt}</b>}
            </span>
          );
        })}
        <span class={`pin tone-${tone}`} style={{ left: percent(position(to)) }} title={label}>
          <Icon name={icon} />
        </span>
      </span>
    </a>
  );
}

/** `attempt 2 running: 5 s`. */
function periodText({ state, attempt, from, to }: Period, end: number): string {
  const prefix = attempt > 0 && state === 'leased' ? `attempt ${attempt} ` : '';
  return `${prefix}${periodLabel(state)}: ${formatDuration((to ?? end) - from)}`;
}

function remarkOn({ hasSavedValue }: Lane): string | false {
  return hasSavedValue && 'value saved for the next attempt';
}

interface TableRow {
  at: number;
  event: string;
  lane?: Lane;
  status?: string;
  duration?: string;
  details?: string;
}

const KIND_LABELS = {
  step: 'Step ',
  map: 'Map ',
  child: 'Child run ',
  undo: 'Undo ',
  wait: 'Wait for ',
  timer: '',
  receive: '',
  emit: '',
};

function TableView({ lanes, markers, run, place }: Props) {
  const start = Date.parse(run.started);
  const rows = lanes.map((lane): TableRow => {
    const { from, to, kind, name, attempts, error, items } = lane;
    return {
      at: from,
      event: targetOf(lane.intent) ? name : KIND_LABELS[kind] + name,
      lane,
      status: laneStatus(lane).label,
      duration: formatDuration((to ?? now.value) - from),
      details: joined([
        attempts > 1 && plural(attempts, 'attempt'),
        items && itemsText(items),
        remarkOn(lane),
        error && beginningOf(error),
      ]),
    };
  });
  const columns: Column<TableRow>[] = [
    { name: 'After', kind: 'number', cell: (row) => formatDuration(row.at - start) },
    { name: 'Event', cell: ({ event, lane }) => (lane ? <a {...linkTo(lane, place)}>{event}</a> : event) },
    { name: 'Status', cell: (row) => row.status },
    { name: 'Duration', kind: 'number', cell: (row) => row.duration },
    { name: 'Details', kind: 'long faint', cell: (row) => row.details },
  ];
  const all = [...rows, ...markers.map(({ at, text }): TableRow => ({ at, event: text }))];
  return (
    <Table
      caption="Timeline"
      columns={columns}
      rows={all.sort((a, b) => a.at - b.at)}
      keyOf={(row) => `${row.at} ${row.event}`}
    />
  );
}
