// The frames between this package and its host, which `docs/internals/guests.md` describes.

import type * as wire from "./wire.ts";

export const PROTOCOL = 2;
/** The additions to the protocol that this package needs. */
export const FEATURES: wire.Feature[] = [
  "look_ahead",
  "reread",
  "shutting_down",
  "watchdog",
  "overdue",
  "processes",
  "builds",
];
/** The first release whose host has all of them. */
export const OLDEST_HOST = "0.6.0";

/** A call, a call without an ID that needs no answer, or an answer. */
export interface Frame {
  id?: number;
  call?: wire.HostCall;
  answer?: unknown;
  error?: wire.CallError;
}

/** How this program answers a call of the host. */
export type Answer = ({ answer: unknown } | { error: wire.CallError }) & { read_key?: true };

/** The fields of each call of the host. */
export type HostCalls = Required<wire.HostCall>;
