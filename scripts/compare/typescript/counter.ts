// The entity of the load `counter`.

import { entity } from "holdfast";

export const counter = entity("bench-counter", {
  state: () => ({ sum: 0 }),
  handlers: {
    async add(_cx, state, amount: number) {
      state.sum += amount;
      return state.sum;
    },
  },
});
