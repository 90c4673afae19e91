// The one client of the app. It starts its host at the first call, so `next build` needs no cluster.

import { Client } from "holdfast";

// Next.js evaluates this module again after each change in development, and each client has a process of its own.
const shared = globalThis as { holdfast?: Client };
shared.holdfast ??= new Client();

export const holdfast = shared.holdfast;
