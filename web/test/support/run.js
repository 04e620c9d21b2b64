// The second half of scripts/test-ui.sh, which has entered the network namespace.
// usage: run.js start|attach [serve|restart|AREA...]
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { control, controlPort, root, scratch, stateFile } from './paddock.js';
import { Server } from './server.js';

const [mode, ...areas] = process.argv.slice(2);
const interrupt = new AbortController();
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => interrupt.abort());

function specFiles() {
  const dir = join(root, 'web/test');
  const known = readdirSync(dir).flatMap((file) => /^(.*)\.spec\.js$/.exec(file)?.[1] ?? []);
  const unknown = areas.find((area) => !known.includes(area));
  if (unknown === undefined) return (areas.length > 0 ? areas : known).map((area) => join(dir, `${area}.spec.js`));
  console.error(`error: there is no spec '${unknown}': use ${known.join(', ')}`);
  process.exit(2);
}

// One file at a time, because some specs restart the server.
async function runSpecs(files) {
  interrupt.signal.throwIfAborted();
  const only = process.env.ONLY ? [`--test-name-pattern=${process.env.ONLY}`] : [];
  const child = spawn(process.execPath, ['--test', '--test-concurrency=1', '--test-reporter=spec', ...only, ...files], { stdio: 'inherit' });
  interrupt.signal.onabort = () => child.kill();
  const [code] = await once(child, 'exit');
  process.exitCode = code ?? 1;
  if (process.env.UPDATE && code === 0 && files.some((file) => file.endsWith('/review.spec.js'))) {
    copyFileSync(join(scratch, 'screenshots/run-published-light.png'), join(root, 'docs/console.png'));
  }
  console.log('==> screenshots are in web/.tmp/screenshots, and server logs in web/.tmp/logs');
}

async function withServer(settings, use) {
  const began = Date.now();
  const server = new Server(settings);
  const listener = createServer((request, response) => {
    (request.url === '/stop' ? server.stop() : server.start()).then(
      () => response.end(),
      (error) => response.writeHead(500).end(String(error)),
    );
  }).listen(controlPort, '127.0.0.1');
  try {
    await server.setUp();
    writeFileSync(`${stateFile}.new`, JSON.stringify({ pid: process.pid, ...server.env }), { mode: 0o600 });
    renameSync(`${stateFile}.new`, stateFile);
    console.log(`==> test server (${Math.round((Date.now() - began) / 1000)} s)`);
    await use();
  } finally {
    rmSync(stateFile, { force: true });
    listener.close();
    await server.tearDown();
  }
}

if (areas[0] === 'serve') {
  await withServer({ PADDOCK_CONSOLE_ASSETS_DIR: join(root, 'internal/frontends/console/dist/app') }, async () => {
    console.log(`==> stop it with Ctrl-C or: kill ${process.pid}`);
    if (!interrupt.signal.aborted) await once(interrupt.signal, 'abort');
  });
} else if (areas[0] === 'restart') {
  await control('stop');
  await control('start');
} else if (mode === 'attach') {
  await runSpecs(specFiles());
} else {
  const files = specFiles();
  rmSync(join(scratch, 'screenshots'), { recursive: true, force: true });
  await withServer({}, () => runSpecs(files));
}
