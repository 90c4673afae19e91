/** The filters of the list of runs. They are part of the page's address, so a link to a list shows the same runs. */
import type { Params, Status } from '../../api/types';
import type { JsonText } from '../format/json';
import { isStatus, STUCK_STATUSES } from '../format/status';
import { href, pathWith } from '../links/base-path';

type StatusFilter = Status | 'stuck';

/** The names are those of the API. A run needs one of the statuses, and all of the attributes. */
export interface Filters {
  status?: StatusFilter | StatusFilter[];
  activity?: 'retrying';
  /** Only runs that are quarantined because the code does not fit their journals. */
  diverged?: true;
  workflow?: string;
  version?: number;
  tenant?: string;
  step?: string;
  code?: string;
  /** The key of a row of causes. */
  cause?: string;
  /** Such as `customer=ada`. */
  attribute?: string | string[];
  /** Times are those of RFC 3339, or such as `1h ago`. */
  started_after?: string;
  started_before?: string;
  ended_after?: string;
  ended_before?: string;
  /** A part of the ID or of the error message. */
  text?: string;
  /** The same, or a part of the tenant or of the value of an attribute. */
  search?: string;
}

export type FilterName = keyof Filters;
/** One value of a filter, as in an address. */
export type Filter = [name: FilterName, value: string];

/** In the order in which addresses and the page have them. */
const NAMES: FilterName[] = [
  'status',
  'activity',
  'diverged',
  'workflow',
  'version',
  'tenant',
  'step',
  'code',
  'cause',
  'attribute',
  'started_after',
  'started_before',
  'ended_after',
  'ended_before',
  'text',
  'search',
];

/** Reads the query of an address. Released addresses have `find` for `text`. */
export function filtersFrom(search: string | string[][]): Filters {
  const query = new URLSearchParams(search);
  const all = (name: string) => [...new Set(query.getAll(name))].filter(Boolean);
  const last: Filters = Object.fromEntries(NAMES.map((name) => [name, all(name).at(-1)]));
  const version = Number(last.version);
  return {
    ...last,
    status: all('status').filter((status) => status === 'stuck' || isStatus(status)) as StatusFilter[],
    activity: last.activity === 'retrying' ? last.activity : undefined,
    diverged: all('diverged').at(-1) === 'true' || undefined,
    version: last.workflow && version > 0 ? version : undefined,
    attribute: all('attribute'),
    text: last.text ?? all('find').at(-1),
  };
}

export function eachFilter(filters: Filters): Filter[] {
  return NAMES.flatMap((name) =>
    [filters[name]].flat().flatMap((value): Filter[] => (value ? [[name, String(value)]] : [])),
  );
}

/** A filter takes the place of this other one, because hardly any run would match both. */
const REPLACES: Partial<Record<FilterName, FilterName>> = {
  workflow: 'version',
  status: 'activity',
  activity: 'status',
};

/** Statuses and attributes are added. Other filters replace those of their name. */
export function withFilters(filters: Filters, added: Filter[]): Filters {
  const kept = eachFilter(filters).filter(([name]) => !added.some(([other]) => REPLACES[other] === name));
  return filtersFrom([...kept, ...added]);
}

export function withoutFilter(filters: Filters, [name, value]: Filter): Filters {
  return filtersFrom(eachFilter(filters).filter((other) => other[0] !== name || other[1] !== value));
}

export function runsHref(filters: Filters): string {
  return href(pathWith('/runs', filtersFrom(eachFilter(filters))));
}

/** Empty if the runs may have any status. */
export function statusesOf({ status = [] }: Filters): Status[] {
  return [...new Set([status].flat().flatMap((one) => (one === 'stuck' ? STUCK_STATUSES : [one])))];
}

/** The parameters of the API for these filters. Its types do not say that `status` and `attribute` may be repeated. */
export function queryOf(filters: Filters): Params<'get', '/runs'> {
  return { ...filters, status: statusesOf(filters) } as never;
}

const DATE = { dateStyle: 'medium', timeStyle: 'short' } satisfies Intl.DateTimeFormatOptions;

/** A filter for people, such as `status failed` or `ended in the last 1h`. */
export function labelOf([name, value]: Filter): string {
  if (name === 'attribute') return value;
  if (name === 'activity') return `status ${value}`;
  if (name === 'diverged') return 'code does not fit';
  if (name === 'text') return `ID or error with “${value}”`;
  if (name === 'search') return `ID, error or attribute with “${value}”`;
  if (name === 'status') return `status ${value.replace('_', ' ')}`;
  if (name.endsWith('_after') && value.endsWith(' ago'))
    return `${name.replace('_after', '')} in the last ${value.slice(0, -4)}`;
  const isDate = name.includes('_') && /^\d{4}-/.test(value) && Date.parse(value);
  return `${name.replace('_', ' ')} ${isDate ? new Date(value).toLocaleString('en-GB', DATE) : value}`;
}

export function runHref(id: string): string {
  return href(pathWith('/runs/{id}', { id }));
}

/** The filter for an attribute. A string that could be read as a number or a boolean is quoted. */
export function attributeFilter(name: string, value: string | number | boolean | JsonText): string {
  return `${name}=${typeof value === 'string' && isJson(value) ? JSON.stringify(value) : value}`;
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/** The filter for a search text: an attribute such as `customer=ada`, or else a text. */
export function parseSearch(text: string): Filter {
  const trimmed = text.trim();
  return [/^[^=]+=./.test(trimmed) ? 'attribute' : 'search', trimmed];
}
