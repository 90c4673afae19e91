// Reports to the host what the heap can still take. Node.js ends at its limit, however much memory the machine has.

import v8 from "node:v8";
import type { Pipe } from "../host/pipe.ts";
import { setTimeout } from "../real.ts";

const CHECK_EVERY_MS = 100;
/** A smaller change is not worth a frame. */
const STEPS_OF_LIMIT = 32;

export function reportHeap(pipe: Pipe, reported = Number.POSITIVE_INFINITY): void {
  // Bun has no such limit, and makes these numbers up.
  if (!pipe.isOpen || "bun" in process.versions) return;
  const { heap_size_limit: limit, used_heap_size: used } = v8.getHeapStatistics();
  const free = Math.max(limit - used, 0);
  const hasChanged = Math.abs(free - reported) > limit / STEPS_OF_LIMIT;
  if (hasChanged) pipe.notify({ heap: { free_bytes: free } });
  // The timers of older versions of Deno are numbers.
  setTimeout(() => reportHeap(pipe, hasChanged ? free : reported), CHECK_EVERY_MS).unref?.();
}
