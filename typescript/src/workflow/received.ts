// `Received`: a request as its workflow function gets it.

import type { RequestType } from "../definitions/names.ts";
import { Fail } from "../errors.ts";
import { fieldsOf } from "../failures.ts";
import type * as wire from "../host/wire.ts";
import { sourceLineOfCall, textOf } from "../source-lines.ts";
import { BadValue, encode } from "../values/index.ts";
import type { WorkflowFunction } from "./function.ts";

declare const only: unique symbol;

/** Marks the only request with these types in a list, so that {@link Received.is} can rule it out. */
export interface Only<In, Reply> {
  /** Exists only for the type checker. */
  readonly [only]: (input: In, reply: Reply) => [In, Reply];
}

/**
 * A request that {@link Cx.receive} has returned. Give it one reply or one refusal before the function returns or folds.
 *
 * The function may do other things first, and may receive further requests in the meantime.
 */
export interface Received<In, Reply> {
  /** The ID that its caller has chosen. */
  readonly id: string;
  /** The name of the request. */
  readonly name: string;
  /** Its input. */
  readonly input: In;

  /** Says whether the request is of this type, and gives it the types of its input and its reply. */
  is<OtherIn, OtherReply>(
    type: RequestType<OtherIn, OtherReply>,
  ): this is Received<OtherIn, OtherReply> & Only<OtherIn, OtherReply>;

  /**
   * Replies with a value of up to 256 KiB, and returns it. The caller gets it once the cluster has stored it.
   *
   * If the value cannot be recorded, the caller gets a refusal with the code `REPLY_TYPE` or `REPLY_TOO_LARGE`, and the
   * run gets a warning. A second reply or refusal is a bug, which quarantines the run.
   */
  reply: (value: Reply) => Reply;

  /**
   * Refuses the request, so that its caller gets {@link RequestRefused}. The function continues.
   *
   * @param code A short name of the cause for programs, such as `SOLD_OUT`.
   * @param message A description of the cause for people. A codec does not encode it.
   * @param options Its `details` are a value for programs, as in {@link Fail}.
   */
  refuse: (code: string, message?: string, options?: { details?: unknown }) => void;
}

/** @internal */
export function received<In, Reply>(
  owner: WorkflowFunction,
  type: RequestType,
  id: string,
  input: In,
): Received<In, Reply> {
  const { name } = type;
  let isAnswered = false;

  function answer(at: string, action: wire.Action): void {
    if (!owner.admits(at)) return;
    if (isAnswered) owner.breakWith(`at ${at} it answers request ${name} with the ID ${id} a second time`);
    else owner.request(action, at);
    isAnswered = true;
  }

  function reply(value: Reply): Reply {
    const at = sourceLineOfCall(reply);
    try {
      answer(at, { reply: { name, id, value: encode(`the reply to request ${name}`, value, type.reply) } });
    } catch (error) {
      if (!(error instanceof BadValue)) throw error;
      answer(at, { refuse: { name, id, code: "REPLY_TYPE", message: textOf(error.message) } });
    }
    return value;
  }

  function refuse(code: string, message = "", options?: { details?: unknown }): void {
    answer(sourceLineOfCall(refuse), { refuse: { name, id, ...fieldsOf(new Fail(code, textOf(message), options)) } });
  }

  const is = ((other: RequestType) => other.name === name) as Received<In, Reply>["is"];
  return { id, name, input, is, reply, refuse };
}
