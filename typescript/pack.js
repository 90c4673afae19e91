// Writes the folder of the package as npm installs it, with the programs of this platform in programs/PLATFORM.
//
//   node pack.js --out FOLDER --host PROGRAM [--server PROGRAM] [--notices FILE] [--also FOLDER]
//
// `--also` names a package from another machine, whose platforms are added. The programs are no packages of their own,
// because Yarn asks a registry even for a bundled one, and anyone can own its name there.

import { spawnSync } from "node:child_process";
import {
  copyFileSync,
  cpSync,
  linkSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  writeFileSync,
} from "node:fs";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";

const PLATFORM = `${process.platform}-${process.arch}`;

const path = { type: "string" };
const options = { out: path, host: path, server: path, notices: path, also: path };
const { values } = parseArgs({ options });
if (!values.out || !values.host) throw new Error("pack.js needs --out FOLDER and --host PROGRAM");
const out = resolve(values.out);
const here = import.meta.dirname;
const { scripts: _scripts, devDependencies: _tools, workspaces: _workspaces, ...manifest } = readManifest(here);

writeThisPlatform();
writeIndex([PLATFORM, ...(values.also ? copyOtherPlatforms(values.also) : [])]);
// Without `preferUnplugged`, Yarn keeps the package in an archive, where programs cannot be executed.
const fields = { ...manifest, files: [...manifest.files, "programs"], preferUnplugged: true };
writeFileSync(join(out, "package.json"), `${JSON.stringify(fields, null, 2)}\n`, { flag: "wx" });
for (const licence of ["LICENSE-APACHE", "LICENSE-MIT"]) copyFileSync(join(here, "..", licence), join(out, licence));
copyFileSync(join(here, "README.md"), join(out, "README.md"));
execute("build.js", join(out, "dist"));
execute("node_modules/typescript/bin/tsc", "--project", "tsconfig.build.json", "--outDir", join(out, "dist/types"));

function writeThisPlatform() {
  const folder = join(out, "programs", PLATFORM);
  mkdirSync(folder, { recursive: true });
  linkOrCopy(values.host, join(folder, "holdfast-host"));
  if (values.server) linkOrCopy(values.server, join(folder, "holdfast"));
  if (values.notices) copyFileSync(values.notices, join(folder, "THIRD-PARTY-NOTICES"));
}

function copyOtherPlatforms(other) {
  const { version } = readManifest(other);
  if (version !== manifest.version)
    throw new Error(`the other package has the version ${version}, and not ${manifest.version}`);
  const platforms = readdirSync(join(other, "programs")).filter((name) => ![PLATFORM, "index.cjs"].includes(name));
  for (const name of platforms) cpSync(join(other, "programs", name), join(out, "programs", name), { recursive: true });
  return platforms;
}

/** Tools that collect the files of a deployment only follow literal paths. */
function writeIndex(platforms) {
  const entries = platforms.map(
    (name) => `
exports["${name}"] = {
  host: join(__dirname, "${name}", "holdfast-host"),
  server: join(__dirname, "${name}", "holdfast"),
};
`,
  );
  writeFileSync(join(out, "programs/index.cjs"), `const { join } = require("node:path");\n${entries.join("")}`);
}

function readManifest(folder) {
  return JSON.parse(readFileSync(join(folder, "package.json"), "utf8"));
}

function linkOrCopy(program, copy) {
  try {
    linkSync(realpathSync(program), copy);
  } catch {
    copyFileSync(program, copy);
  }
}

function execute(...args) {
  const { status } = spawnSync(process.execPath, args, { cwd: here, stdio: ["ignore", 2, 2] });
  if (status !== 0) process.exit(1);
}
