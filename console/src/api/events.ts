/**
 * The stream of events from the cluster.
 *
 * A page opens only one, because browsers allow six connections to a node over all tabs. Event IDs are the same on every node: when a
 * node fails, the stream continues at another one after the last ID, without a gap.
 */
import { effect, signal, untracked } from '@preact/signals';
import { EventParser, type Message } from '../lib/http/event-parser';
import { SilenceTimeout } from '../lib/http/silence';
import { apiUrl, currentNode, leaveNode } from './nodes';
import { fetchFromNode } from './proxy';
import { authorization, currentToken, endIfRefused, needsSignIn } from './session';
import type { EventFields } from './types';

type EventType =
  | 'stream.opened'
  | 'reset'
  | 'run.status'
  | 'run.view'
  | 'step.attempt'
  | 'wait.opened'
  | 'wait.closed'
  | 'timer.fired'
  | 'limit.closed'
  | 'worker.attached'
  | 'worker.ended'
  | 'cluster.leader'
  | 'leader.changed';

export type ClusterEvent = EventFields & { type: EventType; id: string };

export const connection = signal<'connecting' | 'live' | 'lost'>('connecting');
/** The node that the page reconnected to. */
export const reconnectedTo = signal<string | null>(null);

/** The run whose events are streamed, with all that the nodes remember of them; otherwise those of all runs. */
export const watchedRun = signal<string | null>(null);

/** Only what lists show: the steps of a busy cluster would be thousands of events a second. */
const TYPES_FOR_ALL_RUNS =
  'run.status,wait.opened,wait.closed,limit.closed,worker.attached,worker.ended,leader.changed';
const RECONNECT_AFTER_MS = 400;
/** A node sends a comment every 15 s, so a longer silence means that the connection is gone. */
const SILENCE_MAX_MS = 20_000;
/** After this time a hidden tab gives up its connection. */
const HIDDEN_MS = 20_000;

const listeners = new Set<(event: ClusterEvent) => void>();
let lastId = '';
/** Whether the stream still has to send the past events of the watched run. */
let needsPast = false;
let stream: { node: string; stop: AbortController } | undefined;
let reconnect: ReturnType<typeof setTimeout> | undefined;

/** Calls `listener` for each event, until the returned function is called. */
export function onEvent(listener: (event: ClusterEvent) => void): () => void {
  listeners.add(listener);
  return () => listeners.delete(listener);
}

/** Opens the stream, and opens it again when the node or the watched run changes, or when the user signs in. */
export function startEvents() {
  effect(() => {
    needsPast = watchedRun.value !== null;
  });
  effect(() => {
    const [node, run, isSignedOut] = [currentNode.value, watchedRun.value, needsSignIn.value];
    untracked(() => {
      if (stream && stream.node !== node) connection.value = 'lost';
      if (isSignedOut) close();
      else open(node, run);
    });
  });
  let hidden: ReturnType<typeof setTimeout> | undefined;
  document.addEventListener('visibilitychange', () => {
    clearTimeout(hidden);
    if (document.hidden) hidden = setTimeout(close, HIDDEN_MS);
    else if (!stream && !needsSignIn.value) open(currentNode.value, watchedRun.value);
  });
}

function close() {
  clearTimeout(reconnect);
  stream?.stop.abort();
  stream = undefined;
}

async function open(node: string, run: string | null) {
  close();
  const query = new URLSearchParams(run ? { run } : { types: TYPES_FOR_ALL_RUNS });
  if (needsPast || lastId) query.set('from', needsPast ? 'oldest' : lastId);
  const opened = { node, stop: new AbortController() };
  stream = opened;
  const silence = new SilenceTimeout(SILENCE_MAX_MS);
  const signal = AbortSignal.any([opened.stop.signal, silence.signal]);
  try {
    await receiveAll(`${apiUrl(node)}/events?${query}`, signal, silence);
  } catch {
    // A broken or silent connection is treated like one that has ended.
  }
  silence.stop();
  // After a refusal there is no stream until the user has signed in.
  if (stream !== opened) return;
  close();
  connection.value = 'lost';
  reconnect = setTimeout(() => {
    leaveNode(node);
    // A new node opens the stream by itself. If there is no other one, try the same again.
    if (currentNode.value === node) open(node, run);
  }, RECONNECT_AFTER_MS);
}

/** Receives events until the stream ends. An `EventSource` cannot send the token of the session. */
async function receiveAll(url: string, signal: AbortSignal, silence: SilenceTimeout) {
  const token = currentToken();
  const response = await fetchFromNode(url, { headers: authorization(token), signal });
  if (!response.ok) {
    const { code, detail } = await response.json();
    endIfRefused(code, token, detail);
  }
  const reader = response.ok && response.body?.getReader();
  if (!reader) return;
  const [decoder, parser] = [new TextDecoder(), new EventParser()];
  for (;;) {
    const { done, value } = await reader.read();
    if (done || signal.aborted) return;
    silence.restart();
    parser.receive(decoder.decode(value, { stream: true })).forEach(receive);
  }
}

function receive({ type, id, data }: Message) {
  if (id) lastId = id;
  // Nodes of a newer release may send other types, which no listener looks for.
  const event: ClusterEvent = { ...JSON.parse(data), type, id };
  if (type === 'stream.opened') {
    if (connection.value === 'lost') reconnectedTo.value = event.node ?? null;
    connection.value = 'live';
    needsPast = false;
  }
  for (const listener of listeners) listener(event);
}
