// The settings of Next.js.

import type { NextConfig } from "next";

const config: NextConfig = {
  // The package starts the program holdfast-host from its own folder, so it must not be bundled.
  serverExternalPackages: ["holdfast"],
  output: "standalone",
  // Without this, Next.js takes the lock file of a parent folder for that of the app.
  outputFileTracingRoot: import.meta.dirname,
  // `npm run check` checks the types.
  typescript: { ignoreBuildErrors: true },
};

export default config;
