// Writes the folder of the package as npm installs it, with the package of this platform in its node_modules.
//
//   node pack.js --out FOLDER --host PROGRAM [--server PROGRAM] [--notices FILE] [--also FOLDER…]
//
// `--also` adds the package of another platform. The platforms are bundled, because their names may belong to other
// projects in a registry, which npm would otherwise ask for them.

import { spawnSync } from "node:child_process";
import { copyFileSync, cpSync, linkSync, mkdirSync, readFileSync, realpathSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";

const PROGRAMS = `const { join } = require("node:path");

exports.host = join(__dirname, "bin", "holdfast-host");
exports.server = join(__dirname, "bin", "holdfast");
`;

const path = { type: "string" };
const options = { out: path, host: path, server: path, notices: path, also: { ...path, multiple: true, default: [] } };
const { values } = parseArgs({ options });
if (!values.out || !values.host) throw new Error("pack.js needs --out FOLDER and --host PROGRAM");
const out = resolve(values.out);
const here = import.meta.dirname;
const { scripts: _scripts, devDependencies: _tools, ...manifest } = readManifest(here);

const platforms = [writeThisPlatform(), ...values.also.map(copyPlatform)];
writePackage(out, {
  ...manifest,
  optionalDependencies: Object.fromEntries(platforms.map((name) => [name, manifest.version])),
  bundleDependencies: platforms,
});
copyFileSync(join(here, "README.md"), join(out, "README.md"));
execute("build.js", join(out, "dist"));
execute("node_modules/typescript/bin/tsc", "--project", "tsconfig.build.json", "--outDir", join(out, "dist/types"));

function writeThisPlatform() {
  const name = `holdfast-${process.platform}-${process.arch}`;
  const folder = join(out, "node_modules", name);
  writePackage(folder, {
    name,
    version: manifest.version,
    private: manifest.private,
    description: `The programs of Holdfast for ${process.platform} on ${process.arch}.`,
    license: manifest.license,
    os: [process.platform],
    cpu: [process.arch],
    main: "index.js",
    // Yarn would otherwise keep the programs in an archive, where they cannot be executed.
    preferUnplugged: true,
  });
  writeFileSync(join(folder, "index.js"), PROGRAMS);
  mkdirSync(join(folder, "bin"));
  linkOrCopy(values.host, join(folder, "bin/holdfast-host"));
  if (values.server) linkOrCopy(values.server, join(folder, "bin/holdfast"));
  if (values.notices) copyFileSync(values.notices, join(folder, "THIRD-PARTY-NOTICES"));
  return name;
}

function copyPlatform(folder) {
  const { name, version } = readManifest(folder);
  if (version !== manifest.version) throw new Error(`${name} has the version ${version}, and not ${manifest.version}`);
  cpSync(folder, join(out, "node_modules", name), { recursive: true, force: false, errorOnExist: true });
  return name;
}

function readManifest(folder) {
  return JSON.parse(readFileSync(join(folder, "package.json"), "utf8"));
}

function writePackage(folder, fields) {
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, "package.json"), `${JSON.stringify(fields, null, 2)}\n`, { flag: "wx" });
  for (const licence of ["LICENSE-APACHE", "LICENSE-MIT"])
    copyFileSync(join(here, "..", licence), join(folder, licence));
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
