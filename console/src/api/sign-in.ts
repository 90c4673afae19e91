/** Starts and ends the session of the user. */
import { pathOf } from '../lib/links/base-path';
import { forgetReads, refreshReads } from './cached-read';
import { send } from './client';
import { onEvent } from './events';
import { currentNode } from './nodes';
import { type Provider, type SessionState, sessionState } from './session';

const PATH = '/session';
/** Where the tab stores its address while the user is at the provider. */
const LEFT_ADDRESS = 'holdfast.left-address';

/** Reads the session of the page, or else that of the cookie. Returns whether a node has answered. */
export async function restoreSession(): Promise<boolean> {
  const before = sessionState.peek();
  let state: SessionState;
  try {
    state = await send<SessionState>('get', PATH, {});
  } catch {
    // The node is down. The first refused request asks the user to sign in.
    return false;
  }
  const isOutdated = sessionState.peek().session !== before.session;
  if (isOutdated || JSON.stringify(state) === JSON.stringify(before)) return true;
  if (before.session) refreshReads();
  else forgetReads();
  sessionState.value = state;
  return true;
}

/** Nodes close the stream of a person whose roles have changed. */
export function watchRoles() {
  onEvent(({ type }) => {
    if (type === 'stream.opened' && sessionState.peek().session?.person) restoreSession();
  });
}

/** Leaves for the provider, from which the user returns to this page. */
export function signInAt({ url }: Provider, { choosesAccount = false } = {}) {
  // The fragment may have the input of a run, which no server should get.
  if (location.hash) sessionStorage.setItem(LEFT_ADDRESS, location.href);
  const choice = choosesAccount ? 'choose_account&' : '';
  location.assign(
    `${url}?${choice}return_to=${encodeURIComponent(pathOf(location.pathname) + location.search)}`,
  );
}

/** Gives the address the fragment back that it had before `signInAt`. */
export function restoreFragment() {
  try {
    const left = sessionStorage.getItem(LEFT_ADDRESS);
    sessionStorage.removeItem(LEFT_ADDRESS);
    if (left?.startsWith(`${location.href}#`)) history.replaceState(null, '', left);
  } catch {
    // The browser forbids storage.
  }
}

export async function signIn(key: string) {
  const headers = { 'content-type': 'application/json' };
  const state = await send<SessionState>('post', PATH, { headers, body: JSON.stringify({ key }) });
  forgetReads();
  sessionState.value = state;
}

export async function signOut() {
  // Only the node that served the page can remove the cookie.
  currentNode.value = '';
  const state = await send<SessionState>('delete', PATH, {});
  forgetReads();
  sessionState.value = state;
}
