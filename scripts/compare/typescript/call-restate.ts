// Calls the counters of the servers in RESTATE_INGRESSES.

import { once } from "node:events";
import { request } from "node:http";
import { text } from "node:stream/consumers";
import { printMeasurement } from "./callers.ts";

const ingresses = String(process.env.RESTATE_INGRESSES).split(",");
const POST = { method: "POST", headers: { "content-type": "application/json" } };

await printMeasurement(async (counter, caller) => {
  const url = `http://${ingresses[caller % ingresses.length]}/Counter/${counter}/add`;
  const [response] = await once(request(url, POST).end("1"), "response");
  const body = await text(response);
  if (response.statusCode !== 200) throw new Error(`${url}: ${response.statusCode}: ${body}`);
  return JSON.parse(body);
});
