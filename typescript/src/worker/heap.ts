// Reports to the host what the heap can still take. Node.js ends at its limit, however much memory the machine has.

import v8 from "node:v8";
import { resourceLimits } from "node:worker_threads";
import type { Pipe } from "../host/pipe.ts";
import { setTimeout } from "../real.ts";

const CHECK_EVERY_MS = 100;
/** A smaller change is not worth a frame. */
const STEPS_OF_LIMIT = 32;
const MIB = 1024 * 1024;
const OLD_SPACE_FLAG = /--max[-_]old[-_]space[-_]size=(\d+)/g;

export function reportHeap(pipe: Pipe, reported = Number.POSITIVE_INFINITY): void {
  // Bun has no such limit, and makes these numbers up.
  if (!pipe.isOpen || "bun" in process.versions) return;
  const { heap_size_limit: limitOfHeap, used_heap_size: used } = v8.getHeapStatistics();
  const limit = Math.min(limitOfHeap, limitOfOldSpace());
  const free = Math.max(limit - used, 0);
  const hasChanged = Math.abs(free - reported) > limit / STEPS_OF_LIMIT;
  if (hasChanged) pipe.notify({ heap: { free_bytes: free } });
  // The timers of older versions of Deno are numbers.
  setTimeout(() => reportHeap(pipe, hasChanged ? free : reported), CHECK_EVERY_MS).unref?.();
}

/**
 * What a run keeps has to fit into the old space. V8 reports only its sum with the space for new objects, which can be
 * just as large if the program has set a limit.
 */
function limitOfOldSpace(): number {
  const flags = [process.env.NODE_OPTIONS, ...process.execArgv].join(" ");
  const lastFlag = [...flags.matchAll(OLD_SPACE_FLAG)].at(-1);
  const mib = Number(lastFlag?.[1]) || resourceLimits?.maxOldGenerationSizeMb;
  return mib ? mib * MIB : Number.POSITIVE_INFINITY;
}
