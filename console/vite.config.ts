/** Builds the console. `dist` is committed and served by the nodes, so the same sources always give the same bytes. */
import { defineConfig } from 'vitest/config';

export default defineConfig({
  base: './', // Relative to the `<base>` of the page, so that it works below any prefix.
  oxc: {
    jsx: { runtime: 'classic', pragma: 'h', pragmaFrag: 'Fragment', pure: false, development: false },
    jsxInject: `import { h, Fragment } from 'preact';`,
  },
  build: {
    target: 'es2023',
    cssTarget: ['chrome123', 'firefox120', 'safari17.5'], // The first versions with `light-dark()`.
    license: { fileName: 'licenses.md' }, // The packages of Holdfast pass these notices on.
    modulePreload: { polyfill: false },
    assetsInlineLimit: 0, // The content security policy forbids `data:` URLs.
    rolldownOptions: {
      output: {
        entryFileNames: 'assets/console.js',
        chunkFileNames: 'assets/[name].js',
        assetFileNames: 'assets/console[extname]',
        codeSplitting: { groups: [{ name: 'libraries', test: /node_modules/ }] },
        comments: false,
      },
    },
  },
  // For `npx vite` with a running node.
  server: { proxy: { '/api': process.env.HOLDFAST_API ?? 'http://127.0.0.1:7100' } },
  test: { include: ['src/**/*.test.ts'], env: { TZ: 'UTC' } },
});
