// Calls the counters of the cluster in HOLDFAST_ENDPOINTS.

import { Client } from "holdfast";
import { printMeasurement } from "./callers.ts";
import { counter } from "./counter.ts";

const client = new Client();
await printMeasurement((number) => client.entity(counter, `counter-${number}`).request(counter.handlers.add, 1));
await client.close();
