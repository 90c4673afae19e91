/**
 * Keeps the address of the page usable after its node has failed.
 *
 * The page goes on with another node, but a reload or a copied link would lead to the failed one. Only a load changes the host of an
 * address, so the page loads itself from the other node, as soon as the user loses nothing by that.
 */
import { signal } from '@preact/signals';
import { href } from '../lib/links/base-path';
import { connection } from './events';
import { currentNode } from './nodes';
import { currentToken } from './session';

/** The page moves at the second failed check in a row, so that it stays with a node that only restarts. */
const CHECK_EVERY_MS = 4_000;
const CHECK_TIMEOUT_MS = 2_000;

/** Whether the node in the address does not answer. */
export const isAddressDead = signal(false);

/** The path of the page on which the user has typed or chosen something. */
let editedPath: string | undefined;

/** This page at the node that answers now. */
export function workingAddress(): string {
  return currentNode.value + location.pathname + location.search + location.hash;
}

export function watchAddress() {
  addEventListener('input', () => (editedPath = location.pathname), { capture: true });
  setInterval(async () => {
    if (editedPath !== location.pathname) editedPath = undefined;
    const wasDead = isAddressDead.value;
    isAddressDead.value = currentNode.value !== '' && !(await ownNodeAnswers());
    if (wasDead && isAddressDead.value && canMove()) location.replace(workingAddress());
  }, CHECK_EVERY_MS);
}

function ownNodeAnswers(): Promise<boolean> {
  const request = fetch(href('/favicon.svg'), { signal: AbortSignal.timeout(CHECK_TIMEOUT_MS) });
  return request.then(
    () => true,
    () => false,
  );
}

function canMove(): boolean {
  if (connection.value !== 'live' || !currentNode.value) return false;
  // The cookie of a session is valid for all ports of one host, and for no other host.
  if (currentToken() && new URL(currentNode.value).hostname !== location.hostname) return false;
  const hasSearch = document.querySelector<HTMLInputElement>('#find')?.value;
  const isInUse = document.querySelector('dialog[open], .notice, tbody input:checked');
  return editedPath !== location.pathname && !hasSearch && !isInUse;
}
