#!/usr/bin/env node
// Stands between a worker and the host REAL_HOST, and spoils the channel of the watchdog as FAULT says.

import { spawn } from "node:child_process";
import { existsSync, writeFileSync } from "node:fs";

const { REAL_HOST, FAULT, GATE } = process.env;
const CALL = '{"watchdog":';
const host = spawn(REAL_HOST, { stdio: ["pipe", "pipe", "inherit"] });

// Each replacement keeps the length of its frame.
host.stdout.setEncoding("latin1").on("data", (frames) => {
  if (FAULT === "cannot be reached") frames = frames.replace(/holdfast-(?=[0-9a-f]{16})/, "holdfast_");
  process.stdout.write(frames, "latin1");
});
process.stdin.setEncoding("latin1").on("data", (frames) => {
  if (FAULT === "cannot listen") frames = frames.replace(CALL, '{"whatever":');
  if (FAULT === "is killed once" && frames.includes(CALL) && !existsSync(GATE)) {
    writeFileSync(GATE, "");
    process.kill(process.pid, "SIGKILL");
  }
  host.stdin.write(frames, "latin1");
});
process.stdin.on("end", () => process.exit());
