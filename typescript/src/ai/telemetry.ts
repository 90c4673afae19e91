// Keeps the telemetry of the AI SDK from counting the tokens of a recorded reply again in each replay.

import { isReplaying } from "../index.ts";

const NO_USAGE = { inputTokenDetails: {}, outputTokenDetails: {} };

const wrappers = new WeakSet<object>();

/** Wraps the integrations of `registerTelemetry`. They still get all events, because they end their spans with them. */
export function countTokensOnce(): void {
  const integrations = globalThis.AI_SDK_TELEMETRY_INTEGRATIONS ?? [];
  for (const [position, integration] of integrations.entries()) {
    if (wrappers.has(integration)) continue;
    const wrapper = new Proxy({}, { get: (_, name) => methodOf(integration, name) });
    wrappers.add(wrapper);
    integrations[position] = wrapper;
  }
}

function methodOf(integration: object, name: string | symbol): unknown {
  const method = Reflect.get(integration, name);
  if (typeof method !== "function") return method;
  return (event: unknown, ...others: unknown[]) =>
    method.call(integration, isReplaying() ? withoutUsage(event) : event, ...others);
}

function withoutUsage(event: unknown): unknown {
  if (typeof event !== "object" || !event || !("usage" in event)) return event;
  return new Proxy(event, {
    get: (_, name) => (name === "usage" || name === "totalUsage" ? NO_USAGE : Reflect.get(event, name)),
  });
}
