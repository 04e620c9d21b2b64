import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

const packageDir = /^\0?(.*\/node_modules\/(?:@[^/]+\/)?[^/]+)\//;

/** Vite bundles each worker separately, before it finishes the application. */
const workerModules = new Set();

/** Records the modules of a worker for `notices`. */
export function workerNotices() {
  return {
    name: 'worker-notices',
    generateBundle() {
      for (const id of this.getModuleIds()) workerModules.add(id);
    },
  };
}

/** Emits licenses.txt, with the license of every package that has code in the bundle. */
export function notices() {
  return {
    name: 'notices',
    generateBundle() {
      const dirs = new Set([...this.getModuleIds(), ...workerModules].map((id) => packageDir.exec(id)?.[1]).filter(Boolean));
      const sections = [...dirs].map((dir) => {
        const { name, version, license } = JSON.parse(readFileSync(join(dir, 'package.json'), 'utf8'));
        const file = readdirSync(dir).find((entry) => /^(un)?licen[cs]e/i.test(entry));
        // The Unlicense requires no notice.
        if (!file && license !== 'Unlicense') this.error(`the package ${name} has no license file`);
        return `======== ${name} ${version}: ${license}\n\n${file ? readFileSync(join(dir, file), 'utf8').trim() : ''}\n`;
      });
      const source = ["Paddock's web console contains the following software.\n", ...sections.sort()].join('\n');
      this.emitFile({ type: 'asset', fileName: 'licenses.txt', source });
    },
  };
}
