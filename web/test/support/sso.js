// An OpenID provider, and two masters that use it behind a load balancer.
import { spawn } from 'node:child_process';
import { generateKeyPairSync, randomUUID, sign } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, openSync, rmSync } from 'node:fs';
import { createServer, request } from 'node:http';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { environment, root, scratch, ssoPorts, until } from './paddock.js';

const { default: Provider } = await import(createRequire(join(root, '.tools/oidc/package.json')).resolve('oidc-provider'));

export const url = `http://127.0.0.1:${ssoPorts.balancer}`;
export const issuer = `http://localhost:${ssoPorts.provider}`; // another site, as in production
export const key = `e2b_${'5'.repeat(40)}`;
export const loopbackUris = [`http://localhost:${ssoPorts.defaultRedirect}/callback`, `http://127.0.0.1:${ssoPorts.redirect}/back`];
const clientSecret = 'a secret: with+signs%';

export const newSigningKey = () => ({ kid: randomUUID(), ...generateKeyPairSync('rsa', { modulusLength: 2048 }) });

function close(server) {
  const closed = new Promise((resolve) => server.close(resolve));
  server.closeAllConnections();
  return closed;
}

export class IdentityProvider {
  #handle;
  #server = createServer((incoming, response) => this.#handle(incoming, response));
  /** The groups of each login name. Any password is accepted. */
  groups = {};
  /** If set, ID tokens get these `claims`, and are signed with `key`. */
  alter;
  tokenRequests = 0;

  /** Replaces the signing key. */
  rotate() {
    this.key = newSigningKey();
    const provider = new Provider(issuer, {
      clients: [
        {
          client_id: 'paddock',
          client_secret: clientSecret,
          redirect_uris: [`${url}/ui/login`],
          grant_types: ['authorization_code', 'urn:ietf:params:oauth:grant-type:device_code'],
        },
        // As at Google and Okta, one client has redirects, and another the device grant.
        { client_id: 'web', client_secret: clientSecret, redirect_uris: [`${url}/ui/login`, ...loopbackUris] },
        {
          client_id: 'device',
          token_endpoint_auth_method: 'none',
          response_types: [],
          grant_types: ['urn:ietf:params:oauth:grant-type:device_code'],
        },
      ],
      jwks: { keys: [{ ...this.key.privateKey.export({ format: 'jwk' }), kid: this.key.kid }] },
      pkce: { required: () => true },
      features: { deviceFlow: { enabled: true } },
      claims: { email: ['email'], profile: ['groups'] },
      ttl: Object.fromEntries(
        ['AuthorizationCode', 'AccessToken', 'DeviceCode', 'Grant', 'IdToken', 'Interaction', 'Session'].map((kind) => [kind, 3600]),
      ),
      findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ sub, email: `${sub}@example.com`, groups: this.groups[sub] }) }),
    });
    provider.use(async (context, next) => {
      await next();
      if (context.path === '/token') this.tokenRequests++;
      if (typeof context.body === 'string') context.body = context.body.replace(/@import url\(.*?\);/g, ''); // a web font
      if (this.alter && context.body?.id_token) context.body.id_token = this.#altered(context.body.id_token);
    });
    this.#handle = provider.callback();
  }

  #altered(token) {
    const { claims, key: signer = this.key } = this.alter;
    const payload = { ...JSON.parse(Buffer.from(token.split('.')[1], 'base64url')), ...claims };
    const text = [{ alg: 'RS256', kid: signer.kid }, payload].map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.');
    return `${text}.${sign('sha256', Buffer.from(text), signer.privateKey).toString('base64url')}`;
  }

  async start() {
    if (!this.key) this.rotate();
    if (!this.#server.listening) await once(this.#server.listen(ssoPorts.provider, '127.0.0.1'), 'listening');
  }

  stop() {
    return close(this.#server);
  }
}

export class Masters {
  dir = mkdtempSync(join(tmpdir(), 'paddock-ui-sso-'));
  #ports = [8181, 8182];
  #children = [];
  #rules;
  /** Variables for the next start. */
  settings = {};
  // Every login starts on one master and finishes on the other.
  #balancer = createServer((incoming, response) => {
    const { method, headers, url: path } = incoming;
    const port = this.#ports[/\/sso(\/start)?$/.test(path) ? 0 : 1];
    const outgoing = request({ host: '127.0.0.1', port, method, path, headers, agent: false }, (reply) => {
      // The browser may have left before the master replies, and pipeline throws if its destination is closed.
      if (response.destroyed) reply.destroy();
      else pipeline(reply, response.writeHead(reply.statusCode, reply.headers), () => {});
    });
    incoming.pipe(outgoing).on('error', () => (response.headersSent ? response.destroy() : response.writeHead(502).end()));
  });

  constructor(rules) {
    this.#rules = rules;
  }

  /** Starts what is not running. */
  async start() {
    if (!this.#balancer.listening) await once(this.#balancer.listen(ssoPorts.balancer, '127.0.0.1'), 'listening');
    for (const port of this.#ports.slice(this.#children.length)) {
      const log = openSync(join(scratch, 'logs', `master-${port}.log`), 'a');
      const env = environment({
        PADDOCK_DATA_DIR: join(this.dir, String(port)),
        PADDOCK_DATABASE_DSN: `sqlite:${join(this.dir, 'paddock.db')}`,
        PADDOCK_MASTER_LISTEN: `127.0.0.1:${port}`,
        PADDOCK_CONSOLE_ASSETS_DIR: join(root, 'internal/frontends/console/dist/app'),
        PADDOCK_API_KEY: key,
        PADDOCK_HOST_TOKEN: 'ab'.repeat(32),
        PADDOCK_ENCRYPTION_KEY: 'cd'.repeat(32),
        CUBE_TEMPLATE_CALLBACK_TOKEN: 'ef'.repeat(32),
        CUBE_TEMPLATE_CENTER_ADDR: 'http://127.0.0.1:8183', // none, and not the shared server's
        PADDOCK_SSO_ISSUER: issuer,
        PADDOCK_SSO_CLIENT_ID: 'paddock',
        PADDOCK_SSO_CLIENT_SECRET: clientSecret,
        PADDOCK_SSO_GROUPS: this.#rules.join(),
        ...this.settings,
      });
      const child = spawn('paddock', ['master'], { env, stdio: ['ignore', log, log] });
      this.#children.push({ child, exited: once(child, 'exit') });
      await until('a master (see web/.tmp/logs)', async () => (await fetch(`http://127.0.0.1:${port}/ready`)).ok);
    }
  }

  async kill() {
    for (const { child, exited } of this.#children.splice(0)) {
      child.kill('SIGKILL');
      await exited;
    }
  }

  async remove() {
    await this.kill();
    await close(this.#balancer);
    rmSync(this.dir, { recursive: true, force: true });
  }
}
