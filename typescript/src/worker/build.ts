// Names the build of a worker, by which people tell which deploy has broken something.

import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { isAbsolute } from "node:path";
import { originOf, pathOf } from "../source-lines.ts";
import { sourcesOf } from "./older-code.ts";
import type { Registry } from "./registry.ts";

/** The program may name it, and so may the environment. Otherwise it is seven digits of a digest of the code. */
export function buildOf(registry: Registry): string {
  const named = String(registry.build ?? "").trim() || process.env.HOLDFAST_BUILD?.trim();
  if (named) return named;
  const files = [...loadedFiles()].flatMap(digestOfFile);
  const functions = [...sourcesOf(registry, "").values()].map(digestOf);
  // Paths and the order of loading differ between machines.
  return digestOf([...new Set([...files, ...functions])].sort().join()).slice(0, 7);
}

/** Only the debugger lists the modules that are loaded. Where there is none, the registered functions have to do. */
function loadedFiles(): Set<string> {
  const files = new Set<string>();
  try {
    const session = new (process.getBuiltinModule("node:inspector").Session)();
    session.connect();
    session.on("Debugger.scriptParsed", ({ params: { url } }) => {
      if (originOf(url) === "program" && isAbsolute(pathOf(url))) files.add(pathOf(url));
    });
    session.post("Debugger.enable");
    session.disconnect();
  } catch {
    files.clear();
  }
  return files;
}

function digestOfFile(path: string): string[] {
  try {
    return [digestOf(readFileSync(path))];
  } catch {
    // A loader or a bundler has made the name up.
    return [];
  }
}

function digestOf(content: string | Buffer): string {
  return createHash("sha256").update(content).digest("hex");
}
