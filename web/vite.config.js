import { defineConfig } from 'vite';
import { compress } from './build/compress.js';
import { notices, workerNotices } from './build/notices.js';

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
    // Libraries mark their modules "use client", which matters only for server rendering.
    rolldownOptions: { checks: { moduleLevelDirective: false } },
  },
});
