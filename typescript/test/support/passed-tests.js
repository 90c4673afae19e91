// A reporter of `node --test` that lists the tests that have run and passed. Node also succeeds if there are none.

export default async function* passedTests(events) {
  for await (const { type, data } of events) {
    if (type !== "test:pass" || data.skip || data.details.type === "suite") continue;
    // A file without a selected test is reported as a test with the name of the file.
    if (!data.file?.endsWith(data.name)) yield `${JSON.stringify(data.name)}\n`;
  }
}
