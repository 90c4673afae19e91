/** The requests in the journal of an entity or a loop, each with its outcome and its operations. */
import type { HandledRequest, JournalRow, RequestStatus, RequestTarget, Run } from '../../api/types';
import { failureText } from '../format/text';
import type { Lane } from '../timeline/timeline';

export interface ListedRequest {
  id: string;
  name: string;
  state: RequestStatus['state'];
  /** When it arrived at an entity, or when a loop received it. Missing while it is queued. */
  from?: string | undefined;
  to?: string | null | undefined;
  /** The rows of the journal that have its payloads. */
  inputRow?: number | undefined;
  outcomeRow?: number | undefined;
  /** Why it was refused, or why it stays queued. */
  reason?: string | null;
  lanes: Lane[];
  /** The entries at which the tries of its handler begin. */
  beginnings?: number[];
  /** The requests that left with its commit. */
  sends: RequestTarget[];
}

/** The oldest request comes first. */
export function requestsOf(rows: JournalRow[], lanes: Lane[], run: Run): ListedRequest[] {
  return [...requestsOfLoop(rows, lanes), ...requestsOfEntity(rows, lanes, run)];
}

/** Nothing ties an operation of a loop to a request, so each request gets those between its arrival and its reply. */
function requestsOfLoop(rows: JournalRow[], lanes: Lane[]): ListedRequest[] {
  const bySeq = new Map(rows.map((row) => [row.seq, row]));
  const operations = lanes.filter(({ kind }) => kind !== 'receive');
  return lanes.flatMap(({ entry, request, lastRow = 0, to, error }): ListedRequest[] => {
    const row = bySeq.get(lastRow);
    const arrival = row?.outcomes.find((outcome) => outcome.entry === entry);
    if (!request || arrival?.kind !== 'request') return [];
    const { id, reply } = request;
    const isInside = (lane: Lane) =>
      lane.entry > entry && lane.entry < (reply?.entry ?? Infinity) && (lane.firstRow ?? lastRow) >= lastRow;
    const withReply = error === null ? 'replied' : 'refused';
    const withoutReply = to === null ? 'received' : 'unanswered';
    return [
      {
        id,
        name: arrival.request,
        state: reply ? withReply : withoutReply,
        from: row?.at,
        to: to === null ? null : new Date(to).toISOString(),
        inputRow: lastRow,
        outcomeRow: reply?.row,
        reason: error,
        lanes: operations.filter(isInside),
        sends: [],
      },
    ];
  });
}

function requestsOfEntity(rows: JournalRow[], lanes: Lane[], { ended }: Run): ListedRequest[] {
  const byScope = lanesByScope(lanes);
  const requests = new Map<string, ListedRequest>();
  for (const row of rows) {
    const isOver = row.intents.some(({ kind }) => kind === 'commit');
    const handle = row.intents.find((intent) => intent.kind === 'handle');
    for (const { id, name, arrived, refusal, sends } of handledIn(row)) {
      const withReply = refusal ? 'refused' : 'replied';
      const withoutReply = ended ? 'unanswered' : 'received';
      const beginnings = requests.get(id)?.beginnings ?? [];
      // A dead letter that is retried comes after the requests that were handled since.
      requests.delete(id);
      requests.set(id, {
        id,
        name,
        state: isOver ? withReply : withoutReply,
        from: arrived ?? row.at,
        to: isOver ? row.at : ended,
        inputRow: row.seq,
        outcomeRow: isOver ? row.seq : undefined,
        reason: refusal && failureText(refusal),
        lanes: byScope.get(`@${id}`) ?? [],
        beginnings:
          handle?.request.id === id && beginnings.at(-1) !== handle.entry
            ? [...beginnings, handle.entry]
            : beginnings,
        sends: sends.flatMap(({ target }) => target ?? []),
      });
    }
  }
  return [...requests.values()];
}

/** The operations of each try of a request. */
export function triesOf({ lanes, beginnings = [] }: ListedRequest): Lane[][] {
  if (beginnings.length < 2) return [lanes];
  const tryOf = (lane: Lane) => beginnings.findLastIndex((entry, index) => index === 0 || entry < lane.entry);
  return beginnings.map((_, index) => lanes.filter((lane) => tryOf(lane) === index));
}

/** The lane of an undo comes after that of its step, and has the same entry. */
function lanesByScope(lanes: Lane[]): Map<string, Lane[]> {
  const scopes = new Map<number, string>();
  const byScope = new Map<string, Lane[]>();
  for (const lane of lanes) {
    const scope = lane.intent?.scope ?? scopes.get(lane.entry) ?? '';
    scopes.set(lane.entry, scope);
    if (!byScope.has(scope)) byScope.set(scope, []);
    byScope.get(scope)?.push(lane);
  }
  return byScope;
}

function handledIn({ intents }: JournalRow): HandledRequest[] {
  return intents.flatMap((intent) => {
    if (intent.kind === 'handle') return [intent.request];
    return intent.kind === 'commit' ? intent.handled : [];
  });
}

export type RequestData = Partial<Pick<HandledRequest, 'input' | 'reply' | 'traceback'>>;

/** What a row that was read with its payloads has of a request. */
export function dataIn(row: JournalRow, id: string): RequestData {
  const arrivals = row.outcomes.filter((outcome) => outcome.kind === 'request');
  const replies = row.intents.filter((intent) => intent.kind === 'reply');
  return (
    handledIn(row).findLast((request) => request.id === id) ?? {
      input: arrivals.find(({ request_id }) => request_id === id)?.input,
      reply: replies.find(({ request_id }) => request_id === id)?.value,
    }
  );
}
