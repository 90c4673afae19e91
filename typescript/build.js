// Bundles the package into dist/, or into the folder that the argument names. The type declarations come from tsc.

import { mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { basename, join, resolve } from "node:path";
import { build, transform } from "esbuild";

const outdir = resolve(process.argv[2] ?? join(import.meta.dirname, "dist"));
const manifest = JSON.parse(readFileSync(join(import.meta.dirname, "package.json"), "utf8"));
const sourceOf = (built) => `src/${basename(built, ".js")}.ts`;
const common = { absWorkingDir: import.meta.dirname, bundle: true, platform: "node", target: "node26", write: false };

// The thread is started from a string, so that the bundler of a program has no file to find.
const thread = await build({ ...common, entryPoints: ["src/thread/main.ts"], format: "cjs" });

const library = await build({
  ...common,
  entryPoints: ["src/index.ts", "src/testing.ts"],
  packages: "external",
  format: "esm",
  splitting: true,
  chunkNames: "shared",
  outdir,
  define: { THREAD_SOURCE: JSON.stringify(thread.outputFiles[0].text) },
});

// The adapter uses the library as a program does, so the library stays in one shared file.
const importLibrary = ({ onResolve }) =>
  onResolve({ filter: /^\.\.\/index\.ts$/ }, () => ({ path: "./index.js", external: true }));
const adapter = await build({
  ...common,
  entryPoints: ["src/ai.ts"],
  packages: "external",
  format: "esm",
  outdir,
  plugins: [{ name: "import-library", setup: importLibrary }],
});

// The command shares no file with the library, so that it starts without loading it.
const command = await build({ ...common, entryPoints: [sourceOf(manifest.bin.holdfast)], format: "esm", outdir });

const modules = [...library.outputFiles, ...adapter.outputFiles];
const files = [
  ...modules,
  ...(await Promise.all(modules.map(toCommonJs))),
  ...command.outputFiles,
  // TypeScript lets every module import declarations in CommonJS, so both formats can have the same types.
  { path: join(outdir, "types/package.json"), contents: '{ "type": "commonjs" }\n' },
  ...["index", "testing", "ai"].map((name) => ({
    path: join(outdir, `${name}.d.ts`),
    contents: `export * from "./types/${name}.js";\n`,
  })),
];

// A test that runs meanwhile never reads half of a file.
mkdirSync(join(outdir, "types"), { recursive: true });
for (const { path, contents } of files) {
  writeFileSync(`${path}.${process.pid}`, contents, { mode: path.endsWith("cli.js") ? 0o755 : 0o644 });
  renameSync(`${path}.${process.pid}`, path);
}

/**
 * This copy is only for loaders that cannot require an ES module, such as Jest. The conditions `module-sync`, `module`
 * and `bun` in package.json give all others the ES module, so that they load the package once.
 */
async function toCommonJs({ path, text }) {
  const { code } = await transform(text.replaceAll(/from "(\.\/\w+)\.js"/g, 'from "$1.cjs"'), {
    format: "cjs",
    platform: "node",
    define: { "import.meta.url": "__filename" },
    banner: '"use strict";',
  });
  return { path: path.replace(/\.js$/, ".cjs"), contents: code };
}
