// A debugger for `processes.test.ts`, which stays at each breakpoint for longer than a function may block.

import { isMainThread, Worker } from "node:worker_threads";

const source = `
  const session = new (require("node:inspector").Session)();
  session.connectToMainThread();
  session.on("Debugger.paused", () => setTimeout(() => session.post("Debugger.resume"), 1500));
  session.post("Debugger.enable", () => require("node:fs").writeSync(1, "the debugger is attached\\n"));
  setInterval(() => {}, 1000);
`;
if (isMainThread) new Worker(source, { eval: true, execArgv: [] }).unref();
