// Each file of tests gets a new sandbox, and Jest empties the old one. Node's modules stay the same.

const fs = require("node:fs");
const { setLogger, workflow } = require("holdfast");
const { testCluster } = require("holdfast/testing");

// The package starts its host although a test has replaced this module.
jest.mock("node:child_process");

test("the checks work in each file of tests", async () => {
  setLogger(() => {});
  const reads = workflow("reads", async () => fs.existsSync(__filename));
  const holdfast = await testCluster();
  try {
    await holdfast.serve({ workflows: [reads] });
    await expect((await holdfast.start(reads, "reads-1")).result()).rejects.toThrow("it uses a file");
  } finally {
    await holdfast.close();
  }
});
