// Lets one file be both a program and a module that tests import. From Node 22.18 on, `import.meta.main` does this.

import { realpathSync } from "node:fs";
import { fileURLToPath } from "node:url";

/** Returns whether Node was started with this module. */
export function isMain(module: ImportMeta): boolean {
  const program = process.argv[1];
  return program !== undefined && realpathSync(program) === fileURLToPath(module.url);
}
