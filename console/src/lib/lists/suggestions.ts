/** What the bar of filters suggests for the text that is typed. */
import type { ErrorReport, Overview, RunSummary } from '../../api/types';
import { ENDED_STATUSES, OPEN_STATUSES } from '../format/status';
import { attributeFilter, eachFilter, type Filter, type Filters, labelOf, parseSearch } from './filters';

export interface Suggestion {
  label: string;
  /** Empty for the choice that asks for a time range. */
  filters: Filter[];
}

/** What the cluster has. */
export interface Known {
  versions?: Pick<Overview['workflows'][number], 'name' | 'version'>[];
  errors?: Pick<ErrorReport['errors'][number], 'step' | 'code'>[];
  runs?: (Pick<RunSummary, 'attributes'> & { tenant?: string | null })[];
}

const TIME_RANGE: Suggestion = { label: 'started or ended in a time range…', filters: [] };
/** Of each kind, while nothing is typed. */
const EXAMPLES_MAX = 2;
const MATCHES_MAX = 20;

const suggest = (...filters: Filter[]): Suggestion => ({ label: filters.map(labelOf).join(', '), filters });

function candidatesByKind({ versions = [], errors = [], runs = [] }: Known): Suggestion[][] {
  const each = (name: Filter[0], values: (string | null)[]) =>
    [...new Set(values)].flatMap((value) => (value ? [suggest([name, value])] : []));
  const attributes = runs.flatMap((run) => Object.entries(run.attributes));
  const ages = ['1h ago', '24h ago', '7d ago'];
  return [
    [
      suggest(['activity', 'retrying']),
      ...each('status', ['failed', 'stuck', ...OPEN_STATUSES, ...ENDED_STATUSES]),
    ],
    each(
      'workflow',
      versions.map(({ name }) => name),
    ),
    versions.map(({ name, version }) => suggest(['workflow', name], ['version', String(version)])),
    each(
      'step',
      errors.map(({ step }) => step),
    ),
    each(
      'code',
      errors.map(({ code }) => code),
    ),
    each(
      'attribute',
      attributes.map(([name, value]) => attributeFilter(name, value)),
    ),
    each(
      'tenant',
      runs.map(({ tenant = null }) => tenant),
    ),
    each('started_after', ages),
    each('ended_after', ages),
    [TIME_RANGE],
  ];
}

/** The first one is what Enter adds: a known filter if the text is its value or its label, and otherwise the text as it is. */
export function suggestionsFor(typed: string, known: Known, active: Filters): Suggestion[] {
  const activeLabels = eachFilter(active).map(labelOf);
  const isNew = ({ filters }: Suggestion) =>
    !filters.length || filters.some((filter) => !activeLabels.includes(labelOf(filter)));
  const kinds = candidatesByKind(known).map((kind) => kind.filter(isNew));
  const text = typed.trim();
  if (!text) return kinds.flatMap((kind) => kind.slice(0, EXAMPLES_MAX));
  const words = text.toLowerCase().split(/\s+/);
  const matches = kinds
    .flat()
    .filter(({ label }) => words.every((word) => label.toLowerCase().includes(word)));
  const exact = matches.filter(
    ({ label, filters }) => label === text || (filters.length === 1 && filters[0]?.[1] === text),
  );
  const all = [...exact, ...asTyped(text), ...matches.slice(0, MATCHES_MAX)];
  return [...new Map(all.map((suggestion) => [suggestion.label, suggestion])).values()];
}

/** `step charge-card` is also a filter if no suggestion knows the step. */
function asTyped(text: string): Suggestion[] {
  const [, name, value = ''] =
    /^(workflow|tenant|step|code|(?:started|ended) (?:after|before)) +(.+)/.exec(text) ?? [];
  const search = suggest(parseSearch(text));
  return name ? [suggest([name.replace(' ', '_') as Filter[0], value]), search] : [search];
}
