import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

const packageDir = /^\0?(.*\/node_modules\/(?:@[^/]+\/)?[^/]+)\//;

/** The notices that a package's license file only refers to. */
function furtherNotices(name, version, read) {
  if (name !== '@novnc/novnc') return [];
  const source = `The unmodified source code is at https://www.npmjs.com/package/${name}/v/${version}.`;
  return [source, read('docs/LICENSE.MPL-2.0'), read('vendor/pako/LICENSE'), /^\/\*.*?\*\//s.exec(read('core/crypto/des.js'))[0]];
}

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
        const read = (path) => readFileSync(join(dir, path), 'utf8').trim();
        const texts = [file ? read(file) : '', ...furtherNotices(name, version, read)];
        return `======== ${name} ${version}: ${license}\n\n${texts.join('\n\n')}\n`;
      });
      const source = ["Paddock's web console contains the following software.\n", ...sections.sort()].join('\n');
      this.emitFile({ type: 'asset', fileName: 'licenses.txt', source });
    },
  };
}
