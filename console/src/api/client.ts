/**
 * Requests to the HTTP API. No other module sends any to a node, except `events`.
 *
 * If no leader can answer a read, a node answers from its own copy, which may be out of date. A change carries an idempotency key, so
 * it takes effect once even if it is sent again after a broken connection.
 */
import { signal } from '@preact/signals';
import { parse, stringify } from '../lib/format/json';
import { SilenceTimeout } from '../lib/http/silence';
import { pathWith } from '../lib/links/base-path';
import { answeredBy, apiUrl, currentNode, leaveNode } from './nodes';
import { fetchFromNode, ProxyRefusal } from './proxy';
import { authorization, currentToken, endIfRefused } from './session';
import type { Answer, Body, Method, Params, PathOf, RequestStatus } from './types';

/** How long a node may send nothing: longer than an election, and longer than a node waits for another one. */
const SILENCE_MAX_MS = 5_000;
/** How long a node may hold a long poll. It is over before the node counts as silent, and frees its connection for other tabs. */
export const LONG_POLL_SECONDS = 3;
const RETRY_FOR_MS = 15_000;
const RETRY_PAUSE_MS = 250;
const NO_CONTENT = 204;

/** Whether the last read was answered without a leader. Such reads are soon repeated: see `cached-read`. */
export const hasNoLeader = signal(false);

/** The API refused a request. */
export class ApiError extends Error {
  constructor(
    readonly code: string,
    message: string,
    readonly isRetryable: boolean,
    /** The request to a run, if its outcome is the reason for the error. */
    readonly request?: RequestStatus,
    /** The run that has taken the start with the requested ID. */
    readonly takenBy?: string | null,
  ) {
    super(message);
  }
}

export class NoNodeError extends Error {
  constructor() {
    super('No node can be reached. This page reconnects automatically.');
  }
}

/** Whether a read may succeed soon, because another node or a new leader answers. */
export function isTemporary(error: unknown): boolean {
  return !(error instanceof ApiError) || error.isRetryable;
}

export async function read<P extends PathOf<'get'>>(
  path: P,
  params: Params<'get', P>,
  signal?: AbortSignal,
): Promise<Answer<'get', P>> {
  try {
    const answer = await send<Answer<'get', P>>('get', pathWith(path, params), {}, signal);
    // Nodes describe the cluster without a leader, too.
    if (!path.startsWith('/cluster')) hasNoLeader.value = false;
    return answer;
  } catch (error) {
    if (!(error instanceof ApiError && error.code === 'HF1001')) throw error;
    const staleParams = { ...params, stale: true };
    const answer = await send<Answer<'get', P>>('get', pathWith(path, staleParams), {}, signal);
    hasNoLeader.value = true;
    return answer;
  }
}

/** Reads an answer as the node has written it. */
export function readText<P extends PathOf<'get'>>(path: P, params: Params<'get', P>): Promise<string> {
  return send('get', pathWith(path, params), { isRaw: true });
}

/**
 * Makes a change once, even if the request has to be sent several times. `hasKey` is false for requests whose idempotency key the
 * nodes ignore: those are not sent again once they may have taken effect.
 */
export async function change<M extends Exclude<Method, 'get'>, P extends PathOf<M>>(
  method: M,
  path: P,
  params: Params<M, P>,
  body?: Body<M, P>,
  hasKey = true,
): Promise<Answer<M, P>> {
  const headers = { 'content-type': 'application/json', 'idempotency-key': newKey() };
  return sendChange(method, pathWith(path, params), { headers, body: stringify(body ?? {}) }, hasKey);
}

/** Sends a change again for a while, as long as that may help. */
export async function sendChange<T>(
  method: Method,
  path: string,
  request: Message,
  hasKey = true,
): Promise<T> {
  const deadline = Date.now() + RETRY_FOR_MS;
  const node = currentNode.value;
  for (;;) {
    try {
      return await send(method, path, request);
    } catch (error) {
      // A node with a full disk refuses changes, although the leader may have space.
      if ((error as ApiError).code === 'HF1004') leaveNode(node);
      const isRetryable =
        error instanceof ApiError ? error.isRetryable : hasKey && error instanceof NoNodeError;
      if (!isRetryable || Date.now() > deadline) throw error;
      await pauseBeforeRetry();
    }
  }
}

export function pauseBeforeRetry(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, RETRY_PAUSE_MS));
}

let lastAnswerAt = 0;

interface Problem {
  code?: string;
  detail?: string;
  retryable?: boolean;
  taken_by?: string | null;
  request?: RequestStatus;
}

interface Message {
  headers?: Record<string, string>;
  body?: string;
  /** Whether a successful answer is returned as its text. */
  isRaw?: boolean;
}

/** Sends a request once. */
export async function send<T>(
  method: Method,
  path: string,
  request: Message,
  signal?: AbortSignal,
): Promise<T> {
  return (await exchange<T>(method, path, request, signal)).body;
}

/** Sends a request once, and returns the answer with its headers. The body of an answer without content is `null`. */
export async function exchange<T>(
  method: Method,
  path: string,
  { isRaw, ...request }: Message,
  signal?: AbortSignal,
): Promise<{ body: T; headers: Headers }> {
  const node = currentNode.value;
  const token = currentToken();
  const sentAt = Date.now();
  const silence = new SilenceTimeout(SILENCE_MAX_MS);
  let response: Response;
  let body: unknown;
  try {
    response = await fetchFromNode(apiUrl(node) + path, {
      ...request,
      method: method.toUpperCase(),
      headers: { ...request.headers, ...authorization(token) },
      signal: signal ? AbortSignal.any([signal, silence.signal]) : silence.signal,
    });
    const text = response.status === NO_CONTENT ? 'null' : await silence.textOf(response);
    body = isRaw && response.ok ? text : parse(text);
  } catch (error) {
    if (signal?.aborted || error instanceof ProxyRefusal) throw error;
    // A node that has answered other requests in the meantime is busy, not gone.
    if (!silence.signal.aborted || lastAnswerAt < sentAt) leaveNode(node);
    throw new NoNodeError();
  } finally {
    silence.stop();
  }
  lastAnswerAt = Date.now();
  answeredBy.value = response.headers.get('x-holdfast-node') ?? answeredBy.value;
  if (response.ok) return { body: body as T, headers: response.headers };
  // A proxy may answer with JSON of its own.
  const { code, detail, retryable, request: status, taken_by } = body as Problem;
  endIfRefused(code, token, detail);
  throw new ApiError(
    code ?? `HTTP ${response.status}`,
    detail ?? response.statusText,
    !!retryable,
    status,
    taken_by,
  );
}

/** `crypto.randomUUID` is missing on pages that were loaded over plain HTTP from another machine. */
export function newKey(): string {
  const bytes = crypto.getRandomValues(new Uint8Array(16));
  return `console-${Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('')}`;
}
