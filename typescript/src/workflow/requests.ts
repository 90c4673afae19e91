// Checks the arguments of `cx.request`, `cx.send` and `cx.start`, and turns them into actions for the host.

import { checkReceiver, type Handler } from "../definitions/entity.ts";
import { checkKind, type RequestType } from "../definitions/names.ts";
import type { AnyWorkflow } from "../definitions/workflow.ts";
import { ms } from "../duration.ts";
import type * as wire from "../host/wire.ts";
import { type Id, idOf, keyNameOf } from "../ids.ts";
import { refuseUnknown } from "../options.ts";
import { COMPARED, decode, encode, encodeInput } from "../values/index.ts";
import type { CxRequestOptions, CxSendOptions, DeliveryOptions } from "./cx.ts";
import { type Plan, stepFailure } from "./operation.ts";

export function planRequest<Reply>(run: Id, type: RequestType, input: unknown, options: CxRequestOptions): Plan<Reply> {
  const { timeout, undo, ...delivery } = options;
  const fields = fieldsOf("cx.request", run, type, input, delivery);
  if (undo) {
    checkKind(undo, "request", "the option undo of cx.request");
    checkReceiver(undo, fields.workflow ?? undefined);
    // An undo that cannot read the input would be refused only after the request has had its effect.
    encode(`the input of the undo ${undo.name}`, input, undo.input, COMPARED);
  }
  const what = `request.${type.name}`;
  return {
    action: { request: { ...fields, timeout_ms: ms(timeout), undo: undo?.name } },
    what,
    read: ({ done = "null" }) => decode(done, type.reply) as Reply,
    failure: (failed) => stepFailure(what, failed),
    inputSchema: type.input,
  };
}

export function sendAction(
  run: Id,
  type: RequestType,
  input: unknown,
  { delay, ...delivery }: CxSendOptions,
): wire.Action {
  return { send: { ...fieldsOf("cx.send", run, type, input, delivery), delay_ms: ms(delay) } };
}

export function startAction(workflow: AnyWorkflow, run: Id, input: unknown): wire.Action {
  checkKind(workflow, "workflow", "cx.start");
  const id = idOf("the ID of the run for cx.start", run);
  return { start: { workflow: workflow.name, id, input: encodeInput(workflow, input, COMPARED) } };
}

function fieldsOf(
  caller: string,
  run: Id,
  type: RequestType,
  input: unknown,
  options: DeliveryOptions,
): wire.RunRequest {
  const id = idOf(`the ID of the run for ${caller}`, run);
  checkKind(type, "request", caller);
  const { keyName, start, ...rest } = options;
  refuseUnknown(caller, rest);
  if (start !== undefined && start.kind !== "entity") checkKind(start, "workflow", `the option start of ${caller}`);
  checkReceiver(type, start?.name);
  return {
    run: id,
    workflow: start?.name ?? (type as Partial<Handler>).entity,
    name: type.name,
    input: encode(`the input of request ${type.name}`, input, type.input, COMPARED),
    key_name: keyNameOf(keyName),
  };
}
