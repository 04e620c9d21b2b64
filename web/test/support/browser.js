#!/usr/bin/env -S unshare --net node
// Chromium aborts its requests whenever a network interface changes, as one does with every sandbox.
// So it runs in a network namespace of its own, and reaches the server through a Unix socket.
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { fileURLToPath } from 'node:url';
import { ssoPorts } from './paddock.js';

const self = fileURLToPath(import.meta.url);

async function relay(from, to) {
  const server = createServer({ noDelay: true }, (client) => pipeline(client, connect({ ...to, noDelay: true }), client, () => {}));
  await once(server.listen(from).unref(), 'listening');
}

/** Returns the options with which Playwright starts this file in place of Chromium. */
export async function isolatedBrowser(url) {
  const ports = [new URL(url).port, ...Object.values(ssoPorts).map(String)];
  const dir = mkdtempSync(join(tmpdir(), 'paddock-ui-relay-'));
  process.on('exit', () => rmSync(dir, { recursive: true }));
  for (const port of ports) await relay({ path: join(dir, port) }, { host: '127.0.0.1', port });
  return { executablePath: self, env: { ...process.env, RELAY_PORTS: ports.join(), RELAY_DIR: dir } };
}

if (process.argv[1] === self) {
  execFileSync('ip', ['link', 'set', 'lo', 'up']);
  for (const port of process.env.RELAY_PORTS.split(',')) await relay({ host: '127.0.0.1', port }, { path: join(process.env.RELAY_DIR, port) });
  const stdio = [0, 1, 2, 3, 4]; // Playwright talks to the browser on the last two
  const [status] = await once(spawn(process.env.CHROMIUM ?? 'chromium', process.argv.slice(2), { stdio }), 'exit');
  process.exit(status ?? 1);
}
