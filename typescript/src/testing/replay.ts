// `replay`, which checks that code fits the journal of an exported run.

import { type Codec, checkCodec, serveCodec } from "../client/codec.ts";
import { Pipe } from "../host/pipe.ts";
import { refuseUnknown } from "../options.ts";
import { Guest } from "../worker/guest.ts";
import { Registry, type WorkerCode } from "../worker/registry.ts";
import { logOnlyWarnings } from "./cluster.ts";

/** The options of {@link replay}. */
export interface ReplayOptions extends WorkerCode {
  /** The codec that has encoded the run. */
  codec?: Codec | undefined;
}

/**
 * Checks that code fits the journal of a run. It executes no step, and needs no cluster.
 *
 * @param exported What `holdfast run export` has written.
 * @param options The workflow and its steps.
 * @throws {AssertionError} The code requests something other than what is in the journal.
 * @example
 * ```ts
 * import { readFileSync } from "node:fs";
 *
 * const trial = workflow("trial", async (cx) => await cx.sleep("14d"));
 * await replay(readFileSync("trial-17.json", "utf8"), { workflows: [trial] });
 * ```
 */
export async function replay(exported: string, options: ReplayOptions): Promise<void> {
  const { codec, workflows, steps, ...rest } = options;
  refuseUnknown("a replay", rest);
  if (typeof exported !== "string") throw new TypeError('replay needs a string; read the file as "utf8"');
  const registry = new Registry("test", { workflows, steps });
  if (codec) checkCodec(codec);
  const pipe = await Pipe.open({ hasThread: true, hasCodec: Boolean(codec), isTest: false });
  try {
    logOnlyWarnings(pipe);
    if (codec) serveCodec(pipe, codec);
    // A host connects at its first call of a node, and a replay makes none.
    await pipe.call({ connect: { endpoints: ["127.0.0.1:1"], has_codec: Boolean(codec) } });
    const worker = new Guest(pipe, { isStrict: true }).add(registry);
    await pipe.call({ test: { call: { replay: { worker, exported } } } });
  } finally {
    await pipe.close();
  }
}
