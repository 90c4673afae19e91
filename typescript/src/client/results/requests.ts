// The state of a request as a client reads it.

import type { Status } from "../status.ts";
import { reader } from "./reader.ts";
import type { Failure } from "./runs.ts";

/** What has become of a request. {@link SentRequest.describe} returns it. */
export interface RequestStatus {
  /** The ID of its run. */
  runId: string;
  /** The ID of the request. */
  id: string;
  /** Its name. It is `null` if the request was withdrawn before it had arrived. */
  name: string | null;
  /** Only `queued` and `received` can still change, and the refusal of a dead letter. */
  state: "queued" | "received" | "replied" | "refused" | "withdrawn" | "not_received" | "unanswered";
  /** The reply, as plain JSON. An integer that `number` cannot hold exactly is a `bigint`. */
  reply: unknown;
  /** Why the workflow has refused it. */
  refusal: Failure | null;
  /** Whether the refused request is kept for a retry. */
  deadLetter: boolean;
  /** Whether it was refused because a program is wrong, and not by a handler or a person. */
  mistake: boolean;
  /** How the run has ended, if that has left the request without a reply. */
  runStatus: Status | null;
  /** What the run waits for, while the request has no outcome. */
  explanation: string | null;
  /** The generation of the run that has got the request. */
  generation: number;
  /** All that the run has emitted since the request arrived comes after this position. */
  streamPosition: string;
}

/** @internal */
export const readRequestStatus = reader<RequestStatus>({});
