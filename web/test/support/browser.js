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

const self = fileURLToPath(import.meta.url);

async function relay(from, to) {
  const server = createServer({ noDelay: true }, (client) => pipeline(client, connect({ ...to, noDelay: true }), client, () => {}));
  await once(server.listen(from).unref(), 'listening');
}

/** Returns the options with which Playwright starts this file in place of Chromium. */
export async function isolatedBrowser(url) {
  const { port } = new URL(url);
  const dir = mkdtempSync(join(tmpdir(), 'paddock-ui-relay-'));
  process.on('exit', () => rmSync(dir, { recursive: true }));
  const path = join(dir, 'socket');
  await relay({ path }, { host: '127.0.0.1', port });
  return { executablePath: self, env: { ...process.env, RELAY_PORT: port, RELAY_SOCKET: path } };
}

if (process.argv[1] === self) {
  execFileSync('ip', ['link', 'set', 'lo', 'up']);
  await relay({ host: '127.0.0.1', port: process.env.RELAY_PORT }, { path: process.env.RELAY_SOCKET });
  const stdio = [0, 1, 2, 3, 4]; // Playwright talks to the browser on the last two
  const [status] = await once(spawn(process.env.CHROMIUM ?? 'chromium', process.argv.slice(2), { stdio }), 'exit');
  process.exit(status ?? 1);
}
