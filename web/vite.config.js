import { defineConfig } from 'vite';
import { compress } from './build/compress.js';
import { notices, workerNotices } from './build/notices.js';

// Vite 6 is the last major version that runs on Debian 12's Node 18.
export default defineConfig({
  base: '/ui/',
  cacheDir: '.tmp/vite',
  plugins: [notices(), compress()],
  worker: { plugins: () => [workerNotices()] },
  build: {
    outDir: '../internal/frontends/console/dist/app',
    emptyOutDir: true,
    target: 'es2022',
    modulePreload: { polyfill: false },
    reportCompressedSize: false,
    rollupOptions: {
      // Libraries mark their modules "use client", which matters only for server rendering.
      onwarn: (warning, warn) => warning.code === 'MODULE_LEVEL_DIRECTIVE' || warn(warning),
    },
  },
});
