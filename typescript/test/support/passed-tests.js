// A reporter of `node --test` that lists the tests that have run and passed, with their seconds.
// Node also succeeds if there are none.

import { relative } from "node:path";

export default async function* passedTests(events) {
  for await (const { type, data } of events) {
    if (type !== "test:pass" || data.skip || data.details.type === "suite") continue;
    // A file without a selected test is reported as a test with the name of the file.
    if (data.file?.endsWith(data.name)) continue;
    const seconds = (data.details.duration_ms / 1000).toFixed(2);
    yield `${seconds}\t${relative(".", data.file ?? ".")} ${JSON.stringify(data.name)}\n`;
  }
}
