// Finds the program `holdfast-host`, and the environment in which it finds the server.

import { accessSync, constants, existsSync, statSync } from "node:fs";
import { createRequire } from "node:module";
import { delimiter, join } from "node:path";
import { HostError } from "../errors.ts";

const HOST = "holdfast-host";

/** What starts a host. */
export interface HostProgram {
  path: string;
  env: NodeJS.ProcessEnv;
}

/** The paths of the programs for one platform. */
export interface Programs {
  host: string;
  server: string;
}

/** Takes the host that `HOLDFAST_HOST` names, or else that of this package, or else the one on the `PATH`. */
export function findHost(): HostProgram {
  const env = { ...process.env };
  const packaged = packagedPrograms();
  // A bundler keeps the code of the package, but not its programs.
  const path = env.HOLDFAST_HOST || (packaged && existsSync(packaged.host) ? packaged.host : findOnPath(HOST));
  if (!path) {
    throw new HostError(
      `the program ${HOST} is neither in this package nor on the PATH; ${adviceToInstall()}, or set HOLDFAST_HOST to ` +
        'the program. A bundler has to leave the package out: in Next.js, set serverExternalPackages: ["holdfast"]',
    );
  }
  if (!env.HOLDFAST_BIN && packaged && existsSync(packaged.server)) env.HOLDFAST_BIN = packaged.server;
  return { path, env };
}

/** Returns nothing if this package has no programs for this platform. */
export function packagedPrograms(): Programs | undefined {
  try {
    const require = createRequire(import.meta.url);
    // `pack.js` writes this file. The path is relative to the built code in dist/.
    return require("../programs/index.cjs")[platform()];
  } catch {
    return undefined;
  }
}

export function adviceToInstall(): string {
  return `install a tarball of Holdfast that was built for ${platform()}`;
}

function platform(): string {
  return `${process.platform}-${process.arch}`;
}

function findOnPath(name: string): string | undefined {
  const folders = (process.env.PATH ?? "").split(delimiter).filter(Boolean);
  return folders.map((folder) => join(folder, name)).find(isProgram);
}

function isProgram(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return statSync(path).isFile();
  } catch {
    return false;
  }
}
