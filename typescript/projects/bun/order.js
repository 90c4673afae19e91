import { step, workflow } from "holdfast";

// Its heartbeats have to leave the process although it blocks the event loop for longer than their timeout.
export const charge = step("charge", (cents, attempt) => {
  for (let round = 0; round < 40; round++) {
    attempt.heartbeat();
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 200);
    attempt.check();
  }
  return `paid ${cents} in Bun ${process.versions.bun}`;
});
export const order = workflow("order", (cx, cents) => cx.step(charge, cents, { queue: "payments", heartbeat: "3s" }));
