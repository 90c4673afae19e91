// A worker. `npm start` executes one run, and then waits for further ones until Ctrl-C. It needs no server.

import { randomUUID } from "node:crypto";
import { Client, startWorker } from "holdfast";
import { greet, hello } from "./workflows.ts";

// The runs are kept in a folder. To use a cluster instead, set this variable to the addresses of its nodes.
process.env.HOLDFAST_ENDPOINTS ||= new URL("greeter-data", import.meta.url).href;

const worker = await startWorker({ queue: "greeter-greetings", workflows: [hello], steps: [greet], capacity: 32 });
const client = new Client();
const run = await client.start(hello, `hello-${randomUUID()}`, "world");
const result = await run.result();

const signalled = new Promise((resolve) => process.on("SIGINT", resolve).on("SIGTERM", resolve));
console.log(result);
await Promise.race([signalled, worker.stopped]);
await worker.stop(); // first finishes its steps
