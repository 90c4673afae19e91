/**
 * Which node the page talks to.
 *
 * Every node answers every request, so when one fails the page switches to another without a reload. The address of the node that
 * served the page is ''; the cluster names the others.
 */
import { signal } from '@preact/signals';
import { href } from '../lib/links/base-path';

/** Where requests go. */
export const currentNode = signal('');
/** The ID of the node that answered last. */
export const answeredBy = signal<string | null>(null);

let others: string[] = [];

export function setNodes(addresses: string[]) {
  others = otherNodes(location.host, addresses).map((address) => `${location.protocol}//${address}`);
}

/** None behind a proxy: nodes refuse pages from hosts that they do not know, and the proxy chooses a node itself. */
export function otherNodes(host: string, addresses: string[]): string[] {
  // People open localhost, while nodes give their IP address.
  const own = host.replace('localhost:', '127.0.0.1:');
  return addresses.includes(own) ? addresses.filter((address) => address !== own) : [];
}

export function apiUrl(node: string): string {
  return `${node || href('')}/api/v1`;
}

/** Switches to the next node, unless another request has switched already. */
export function leaveNode(failed: string) {
  if (currentNode.value === failed) currentNode.value = nextNode(failed, ['', ...others]);
}

export function nextNode(failed: string, all: string[]): string {
  return all[(all.indexOf(failed) + 1) % all.length] ?? '';
}
