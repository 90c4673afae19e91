// Lets vitest find its tests, whose names node:test would otherwise take for its own.

import { defineConfig } from "vitest/config";

export default defineConfig({
  test: {
    root: import.meta.dirname,
    include: ["*.vitest.ts"],
    testTimeout: 60_000,
    // An installed package is in node_modules, which vitest leaves to Node as well.
    server: { deps: { external: [/\/dist\//] } },
  },
  cacheDir: "../../node_modules/.vite",
});
