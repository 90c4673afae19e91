/** Short names for the types of the HTTP API, all derived from `schema.d.ts`, which the build generates from docs/openapi.json. */
import type { components, paths } from './schema';

export type Method = 'get' | 'post' | 'put' | 'delete';
type WithoutPrefix<Path> = Path extends `/api/v1${infer Rest}` ? Rest : never;

/** The paths that support a method, without `/api/v1`. */
export type PathOf<M extends Method> = WithoutPrefix<Supporting<keyof paths, M>>;
type Supporting<Path, M extends Method> = Path extends keyof paths
  ? paths[Path] extends Record<M, object>
    ? Path
    : never
  : never;

// To compare a type such as `paths[P][M]`, the compiler would intersect all routes, which are too many for it.
type Operation<M extends Method, P extends string> =
  paths extends Record<`/api/v1${P}`, Record<M, infer Found>> ? Found : never;
type JsonOf<Message> = Message extends { content: { 'application/json': infer Json } } ? Json : never;
type OrEmpty<T> = [NonNullable<T>] extends [never] ? object : NonNullable<T>;

/** The values that a request needs in its path, and those that it may have in its query. */
export type Params<M extends Method, P extends PathOf<M>> =
  Operation<M, P> extends { parameters: { path?: infer Path; query?: infer Query } }
    ? OrEmpty<Path> & OrEmpty<Query>
    : never;

/** The JSON that a request sends. */
export type Body<M extends Method, P extends PathOf<M>> =
  Operation<M, P> extends { requestBody?: infer Request } ? JsonOf<NonNullable<Request>> : never;

/** The JSON that a successful request returns. */
export type Answer<M extends Method, P extends PathOf<M>> =
  Operation<M, P> extends { responses: infer All } ? JsonOf<All[keyof All]> : never;

export type Run = Answer<'get', '/runs/{id}'>;
export type Status = Run['status'];
export type OpenStep = Run['open'][number];
export type PendingUndo = Run['undos'][number];
export type RunList = Answer<'get', '/runs'>;
export type RunSummary = RunList['runs'][number];
export type JournalRow = Answer<'get', '/runs/{id}/journal'>['rows'][number];
export type Outcome = JournalRow['outcomes'][number];
export type Intent = JournalRow['intents'][number];
export type RequestStatus = components['schemas']['RequestStatus'];
export type HandledRequest = components['schemas']['HandledRequest'];
export type RequestTarget = components['schemas']['RequestTarget'];
export type EntityState = Answer<'get', '/runs/{id}/state'>;
export type StreamInfo = Answer<'get', '/runs/{id}/streams'>['streams'][number];
export type Batch = components['schemas']['Batch'];
export type RepeatedEffect = Answer<'get', '/runs/{id}/restart'>['repeated'][number];
export type Leftover = Run['leftovers'][number];
export type UnmatchedCall = NonNullable<Run['unmatched']>;
export type Approval = Answer<'get', '/waits'>['waits'][number];
export type Overview = Answer<'get', '/overview'>;
export type OpenStatus = keyof Overview['open_runs'];
export type ErrorReport = Answer<'get', '/errors'>;
export type DeadLetter = Answer<'get', '/dead-letters'>['dead_letters'][number];
export type Limit = Answer<'get', '/limits'>['limits'][number];
export type Schedule = Answer<'get', '/schedules/{name}'>;
export type Worker = Answer<'get', '/workers'>['workers'][number];
export type Queue = Answer<'get', '/queues'>['queues'][number];
export type Workflow = Answer<'get', '/workflows'>['workflows'][number];
export type AuditRecord = Answer<'get', '/audit'>['records'][number];
export type RunHistory = Answer<'get', '/run-history'>;
export type WorkflowHistory = Answer<'get', '/workflows/{name}/history'>;
export type DurationSeries = WorkflowHistory['runs'];
export type UpcomingStart = Answer<'get', '/upcoming'>['starts'][number];
export type Backup = Answer<'get', '/backups'>['backups'][number];
export type Cluster = Answer<'get', '/cluster'>;
export type ClusterWarning = Cluster['warnings'][number];
export type Partition = Cluster['groups'][number];
export type Node = Answer<'get', '/cluster/nodes'>['nodes'][number];

type EventData = paths['/api/v1/events']['get']['responses'][200]['content']['text/event-stream'];
type KeyOf<Union> = Union extends unknown ? keyof Union : never;
type ValueOf<Union, Key extends PropertyKey> =
  Union extends Record<Key, unknown> ? Union[Key & keyof Union] : never;
/** The fields of all events: which ones an event has depends on its type. */
export type EventFields = { [Key in KeyOf<EventData>]?: ValueOf<EventData, Key> };
