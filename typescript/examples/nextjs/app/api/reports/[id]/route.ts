// PUT starts a report, and GET streams its progress as server-sent events.

import { ClientError, PositionGone, type Run, RunFailed } from "holdfast";
import { holdfast } from "../../../../lib/holdfast.ts";
import { progress, report } from "../../../../lib/report.ts";

type Context = { params: Promise<{ id: string }> };

const KEEP_ALIVE_MS = 15_000;

export async function PUT(request: Request, { params }: Context): Promise<Response> {
  const { id } = await params; // check here that the user may start it
  const body = await request.json().catch(() => null);
  if (!Number.isSafeInteger(body?.year)) return new Response("The year has to be a whole number.", { status: 400 });
  try {
    await holdfast.start(report, `report-${id}`, body.year); // a repeated request starts nothing
    return new Response(null, { status: 202 });
  } catch (error) {
    return responseFor(error);
  }
}

export async function GET(request: Request, { params }: Context): Promise<Response> {
  const { id } = await params; // check here that the user may see it
  const run = holdfast.run(report, `report-${id}`);
  try {
    await run.status(); // once the response has begun, it cannot report an unknown run
  } catch (error) {
    // An EventSource gives up at any error status, so an outage gets a response after which it tries again.
    if (!(error instanceof ClientError && error.kind === "unavailable")) return responseFor(error);
  }
  return eventStream((signal) => eventsOf(run, request.headers.get("Last-Event-ID"), signal));
}

async function* eventsOf(run: Run<string>, after: string | null, signal: AbortSignal): AsyncGenerator<string> {
  try {
    for await (const batch of run.read(progress, { after, signal })) {
      yield `id: ${batch.position}\ndata: ${JSON.stringify(batch.pieces)}\n\n`;
    }
  } catch (error) {
    if (!(error instanceof PositionGone)) throw error; // a page that has fallen far behind only gets the outcome
  }
  const outcome = await run.result({ signal }).catch((error) => {
    if (error instanceof RunFailed) return `Sorry: ${error.message}`;
    throw error;
  });
  yield `event: end\ndata: ${JSON.stringify(outcome)}\n\n`;
}

/** Sends events as fast as the browser reads them, and aborts the signal when it leaves. */
function eventStream(createEvents: (signal: AbortSignal) => AsyncIterator<string>): Response {
  const reading = new AbortController();
  const events = createEvents(reading.signal);
  let keepAlive: NodeJS.Timeout;
  const body = new ReadableStream<string>({
    start(controller) {
      // The first comment sends the headers. The others keep proxies from closing the connection of a quiet run.
      controller.enqueue(":\n\n");
      keepAlive = setInterval(() => controller.enqueue(":\n\n"), KEEP_ALIVE_MS);
    },
    async pull(controller) {
      const event = await events.next().catch((error) => {
        // Without the event `end`, the browser connects again, and continues after its last ID.
        if (!reading.signal.aborted) console.error(error);
      });
      if (reading.signal.aborted) return;
      if (event && !event.done) return controller.enqueue(event.value);
      clearInterval(keepAlive);
      controller.close();
    },
    cancel() {
      clearInterval(keepAlive);
      reading.abort();
    },
  });
  return new Response(body.pipeThrough(new TextEncoderStream()), {
    // A proxy that compresses or buffers would hold events back. The last header is for nginx.
    headers: {
      "Content-Type": "text/event-stream",
      "Cache-Control": "no-store, no-transform",
      "X-Accel-Buffering": "no",
    },
  });
}

function responseFor(error: unknown): Response {
  const kind = error instanceof ClientError ? error.kind : undefined;
  if (kind === "not_found") return new Response("There is no such report, or no worker has started.", { status: 404 });
  if (kind === "id_conflict") return new Response("This ID belongs to another report.", { status: 409 });
  if (kind === "refused") return new Response("This ID is not valid.", { status: 400 });
  if (kind === "unavailable") return new Response("Please try again.", { status: 503 });
  throw error;
}
