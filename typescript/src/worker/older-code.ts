// Warns if two workers of this process share work for which they have different code, as after a module is reloaded.

import { shared } from "../context.ts";
import { log } from "../log.ts";
import type { Registry } from "./registry.ts";

interface Served {
  place: string;
  endpoints: string;
  sources: Map<string, string>;
}

const served = () => shared("served code", () => new Set<Served>());

/** Returns the function to call when the worker stops. */
export function noteStart(registry: Registry, worker: { place: string; endpoints: string; queue: string }): () => void {
  const started = { ...worker, sources: sourcesOf(registry, worker.queue) };
  for (const { place, endpoints, sources } of served()) {
    const [changed] = [...started.sources].find(([name, source]) => (sources.get(name) ?? source) !== source) ?? [];
    if (changed && endpoints === started.endpoints) {
      log.warn(
        `the worker from ${place} still runs with other code for ${changed}, and gets a part of the work; ` +
          "stop it before you start another one, or restart the process",
      );
    }
  }
  served().add(started);
  return () => served().delete(started);
}

/** Closures of one function have the same source. */
export function sourcesOf(registry: Registry, queue: string): Map<string, string> {
  const sources = new Map<string, string>();
  for (const { name, code } of registry.steps.values()) sources.set(`step ${name} of queue ${queue}`, String(code));
  for (const { kind, name, version, code } of registry.workflows()) {
    sources.set(`${kind} ${name}@v${version}`, String(typeof code === "object" ? Object.values(code) : code));
  }
  return sources;
}
