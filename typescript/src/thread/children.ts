// Kills the child processes of a worker that ends itself, which would otherwise work beside the next attempt.

import { readdirSync, readFileSync } from "node:fs";

interface Child {
  pid: number;
  name: string;
  isDetached: boolean;
}

/** Spares the host, which hands the leases back, and what was started with `detached` to live on. */
export function killChildren(): void {
  const children = childrenOf(process.pid).filter(({ name, isDetached }) => name !== "holdfast-host" && !isDetached);
  // They die at the last moment, because a step that waits for one of them then continues.
  for (const pid of children.flatMap(freezeTree)) unlessGone(() => process.kill(pid, "SIGKILL"));
}

/** A frozen process starts no further child. */
function freezeTree({ pid }: Child): number[] {
  unlessGone(() => process.kill(pid, "SIGSTOP"));
  return [...childrenOf(pid).flatMap(freezeTree), pid];
}

/** Only Linux has /proc. */
function childrenOf(parent: number): Child[] {
  return (unlessGone(() => readdirSync("/proc")) ?? []).filter(Number).flatMap((pid) => {
    const stat = unlessGone(() => readFileSync(`/proc/${pid}/stat`, "utf8")) ?? "";
    const [, name = "", itsParent, session] = /\((.*)\) \S (\d+) \d+ (\d+)/s.exec(stat) ?? [];
    return Number(itsParent) === parent ? [{ pid: Number(pid), name, isDetached: session === pid }] : [];
  });
}

function unlessGone<T>(action: () => T): T | undefined {
  try {
    return action();
  } catch {
    return undefined;
  }
}
