// The installation that all specs share: `paddock up`, a registry, the scripted model and a forge.
// Its ports are fixed, because it has a network namespace to itself.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, mkdirSync, mkdtempSync, openSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { clients, environment, run, scratch, until } from './paddock.js';

const registry = '127.0.0.1:5000';
const model = '127.0.0.1:8099';
const modelKey = 'scripted-model-key';

export class Server {
  #work = mkdtempSync(join(tmpdir(), 'paddock-ui-'));
  #children = new Map();
  #settings;
  #started;

  env = {
    url: 'http://127.0.0.1:8089',
    cloudUrl: 'http://127.0.0.1:8091',
    dataDir: join(this.#work, 'data'),
    key: '',
    image: `${registry}/busybox:latest`,
    template: 'python',
    model: 'scripted',
  };

  constructor(settings) {
    this.#settings = {
      PADDOCK_DATA_DIR: this.env.dataDir,
      PADDOCK_NODE_ID: 'host-1',
      PADDOCK_DURABLE_STATE: 'off', // the simulated hosts of one test would turn it on for the others
      CLOUD_CONTROL_HTTP_ADDR: new URL(this.env.cloudUrl).host,
      ...settings,
    };
    rmSync(join(scratch, 'logs'), { recursive: true, force: true });
    mkdirSync(join(scratch, 'logs'));
  }

  // Detached, so that Ctrl-C reaches only this process, which deletes the sandboxes first.
  #spawn(program, args, settings) {
    const log = openSync(join(scratch, 'logs', `${program}.log`), 'a');
    const child = spawn(program, args, { env: environment(settings), stdio: ['ignore', log, log], detached: true });
    this.#children.set(program, child);
    child.on('exit', () => this.#children.delete(program));
    return once(child, 'spawn').catch((error) => {
      this.#children.delete(program);
      throw new Error(`cannot start ${program}: run make test-ui`, { cause: error });
    });
  }

  async #terminate(program) {
    const child = this.#children.get(program);
    if (!child) return;
    const timer = setTimeout(() => child.kill('SIGKILL'), 60_000);
    child.kill('SIGTERM');
    await once(child, 'exit');
    clearTimeout(timer);
  }

  /** Starts `paddock up` unless it is running, and waits until every role works. */
  async start() {
    if (!this.#children.has('paddock')) {
      this.#started = Date.now();
      await this.#spawn('paddock', ['up'], this.#settings);
    }
    const { api } = clients(this.env);
    await until('paddock up (see web/.tmp/logs)', async () => {
      this.env.key = readFileSync(join(this.env.dataDir, 'secrets/api-key'), 'utf8').trim();
      await api('GET', '/api/v1/tenants/default/agents');
      // After a restart the host looks healthy, registers again, and is not ready until its first heartbeat.
      const { data } = await api('GET', '/internal/meta/nodes');
      return data.some((host) => host.node_id === 'host-1' && host.health === 'healthy' && Date.parse(host.registered_at) >= this.#started);
    });
  }

  stop() {
    return this.#terminate('paddock');
  }

  async #busybox() {
    const bin = join(this.#work, 'busybox/bin');
    for (const dir of ['bin', 'etc', 'root', 'tmp']) mkdirSync(join(bin, '..', dir), { recursive: true });
    writeFileSync(join(bin, '../etc/passwd'), 'root:x:0:0:root:/root:/bin/sh\n');
    copyFileSync((await run('sh', ['-c', 'command -v busybox'])).trim(), join(bin, 'busybox'));
    for (const applet of (await run('busybox', ['--list'])).split('\n')) {
      if (applet && applet !== 'busybox') symlinkSync('busybox', join(bin, applet));
    }
    const tar = join(this.#work, 'busybox.tar');
    await run('tar', ['-cf', tar, '-C', join(bin, '..'), '.']);
    return tar;
  }

  /** Starts everything, and adds the template and the model. */
  async setUp() {
    const { cli } = clients(this.env);
    const config = join(this.#work, 'registry.yml');
    writeFileSync(
      config,
      JSON.stringify({ version: 0.1, storage: { filesystem: { rootdirectory: join(this.#work, 'registry') } }, http: { addr: registry } }),
    );
    await this.#spawn('docker-registry', ['serve', config]);
    await this.#spawn('mockmodel', ['-listen', model], { MOCK_KEY: modelKey });
    await this.#spawn('mockforge', ['-dir', this.#work]);
    this.env.forge = await until('the forge', () => JSON.parse(readFileSync(join(this.#work, 'forge.json'), 'utf8')));
    this.#settings.PADDOCK_CONTROLLER_UPSTREAM_CA_FILE = this.env.forge.caFile;
    this.#settings.PADDOCK_CONTROLLER_ALLOWED_ADDRESSES = new URL(this.env.forge.url).host;
    await this.start();
    await until('the registry', async () => (await fetch(`http://${registry}/v2/`)).ok);

    const image = `${registry}/debian-python:latest`;
    await Promise.all([run('pushimage', [await this.#busybox(), this.env.image]), run('pushimage', [process.env.TEST_ROOTFS, image])]);
    await cli('tpl', 'create-from-image', '--image', image, '--alias', this.env.template, '--writable-layer-size', '1Gi');
    const connection = ['--protocol', 'openai', '--url', `http://${model}`, '--model', 'scripted'];
    await cli('model', 'add', this.env.model, ...connection, '--key-stdin', { input: modelKey });
  }

  /** Sandboxes outlive the server, so they are deleted first, after the runs that would replace them. */
  async #deleteSandboxes() {
    const { api, cli } = clients(this.env);
    await this.start();
    await until('the deletion of all sandboxes', async () => {
      const runs = (await api('GET', '/api/v1/tenants/default/runs')).items.filter(({ phase }) => phase !== 'done');
      for (const { id } of runs) await cli('run', 'cancel', '--force', id).catch(() => {}); // it may have just ended
      const ids = ((await api('GET', '/cube/sandbox/list')).data ?? []).map((sandbox) => sandbox.sandbox_id);
      if (ids.length > 0) await cli('sandbox', 'delete', ...ids);
      return ids.length === 0 && runs.length === 0;
    });
  }

  async tearDown() {
    try {
      if (this.env.key) await this.#deleteSandboxes(); // without a key, it never started
    } finally {
      await Promise.all([...this.#children.keys()].map((program) => this.#terminate(program)));
    }
    rmSync(this.#work, { recursive: true, force: true });
  }
}
