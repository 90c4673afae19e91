/** Addresses of the page that starts a run. The values are behind `#`, which browsers send to no server, so that no log has them. */
import { href } from './base-path';

/** What the form begins with. */
export interface StartValues {
  workflow?: string;
  /** JSON. */
  input?: string;
  /** The ID of the new run. */
  id?: string;
  tenant?: string;
  /** Lines such as `customer=ada`. */
  attributes?: string;
  /** The ID of a run that supplies the missing values, and with which the others are compared. */
  again?: string;
}

export function startHref(values: StartValues = {}): string {
  const fragment = new URLSearchParams(Object.entries(values).filter(([, value]) => value !== undefined));
  return href(fragment.size ? `/start#${fragment}` : '/start');
}

export function runAgainHref(runId: string): string {
  return startHref({ again: runId });
}

/** The opposite of `startHref`. `hash` begins with `#`, unless it is empty. */
export function startValuesOf(hash: string): StartValues {
  return Object.fromEntries(new URLSearchParams(hash.slice(1)));
}
