/** A stacked bar for each interval, with both axes. For keyboards and screen readers it is a slider that moves through the intervals. */
import {
  axisMax,
  byOutcome,
  clockTime,
  countsText,
  OUTCOMES,
  type Period,
  type Span,
  spanText,
  timeTicks,
  totalOf,
  wholeSpan,
} from '../lib/cluster/history';
import { formatNumber } from '../lib/format/text';

interface Props {
  intervals: Span[];
  period: Period;
  selected: Span | undefined;
  onSelect: (interval: Span | undefined) => void;
}

/** From the top. Failures stand on the axis, where they are easy to compare. */
const STACK = ['completed', ...OUTCOMES.slice(1).toReversed()] as const;
const UNITS: Record<Period, string> = { hour: 'Runs per minute', day: 'Runs per 30 minutes' };
const PAGE_INTERVALS = 10;

export function Bars({ intervals, period, selected, onSelect }: Props) {
  const whole = wholeSpan(intervals);
  const max = axisMax(Math.max(...intervals.map(({ counts }) => totalOf(byOutcome(counts)))));
  const last = intervals.length - 1;
  // Without a selection, the first key begins at the newest interval.
  const index = selected ? intervals.indexOf(selected) : intervals.length;
  const textOf = (interval: Span) => `${spanText(interval, Date.now())}: ${countsText(interval)}`;
  const press = (event: KeyboardEvent) => {
    const targets: Record<string, number> = {
      ArrowLeft: index - 1,
      ArrowDown: index - 1,
      ArrowRight: index + 1,
      ArrowUp: index + 1,
      PageDown: index - PAGE_INTERVALS,
      PageUp: index + PAGE_INTERVALS,
      Home: 0,
      End: last,
    };
    const target = targets[event.key];
    if (event.key === 'Escape') onSelect(undefined);
    if (target === undefined || event.altKey || event.metaKey) return;
    event.preventDefault();
    onSelect(intervals[Math.min(last, Math.max(0, target))]);
  };
  const click = (event: MouseEvent & { currentTarget: HTMLElement }) => {
    const { left, width } = event.currentTarget.getBoundingClientRect();
    const clicked = intervals[Math.floor(((event.clientX - left) / width) * intervals.length)];
    onSelect(clicked === selected ? undefined : clicked);
  };
  return (
    <div class="history-chart">
      <p class="history-unit">{UNITS[period]}</p>
      <div class="history-counts" aria-hidden="true">
        {[max, max / 2, 0].map((count) => (
          <span key={count}>{formatNumber(count)}</span>
        ))}
      </div>
      <div
        class="history-bars"
        role="slider"
        tabIndex={0}
        aria-label={`${UNITS[period]}. The arrow keys choose an interval.`}
        aria-valuemin={0}
        aria-valuemax={last}
        aria-valuenow={Math.min(index, last)}
        aria-valuetext={selected ? textOf(selected) : `The last ${period}: ${countsText(whole)}`}
        onKeyDown={press}
        onClick={click}
      >
        {intervals.map((interval) => (
          <div
            key={interval.fromMs}
            class={interval === selected ? 'chosen' : undefined}
            title={textOf(interval)}
          >
            <Stack interval={interval} max={max} />
          </div>
        ))}
      </div>
      <div class="history-times" aria-hidden="true">
        {timeTicks(whole, period).map((at) => (
          <span key={at} style={{ left: `${(100 * (at - whole.fromMs)) / (whole.untilMs - whole.fromMs)}%` }}>
            {clockTime(at)}
          </span>
        ))}
      </div>
    </div>
  );
}

function Stack({ interval, max }: { interval: Span; max: number }) {
  const totals = byOutcome(interval.counts);
  return (
    <>
      {STACK.filter((outcome) => totals[outcome] > 0).map((outcome) => (
        <span
          key={outcome}
          class={`ended-${outcome}`}
          style={{ height: `${(100 * totals[outcome]) / max}%` }}
        />
      ))}
    </>
  );
}
