// What the specs of runs share. Importing it adds the script agent for the time of the spec.
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before } from 'node:test';
import { cli, run } from '../harness.js';
import { root } from './paddock.js';

/** Its prompt is its script: see test/scriptagent. */
export const agent = 'script';

before(async () => {
  const dir = mkdtempSync(join(tmpdir(), 'paddock-ui-agent-'));
  await run('go', ['build', '-trimpath', '-buildvcs=false', '-ldflags', '-s -w', '-o', dir, './test/scriptagent/cmd/scriptagent'], {
    cwd: root,
    env: { ...process.env, CGO_ENABLED: '0' },
  });
  await cli('agent', 'add', agent, '--dir', dir, '--', 'scriptagent');
  rmSync(dir, { recursive: true });
});
after(() => cli('agent', 'delete', agent));

const homePage = `<!doctype html>
<title>Paddock</title>
<main>
  <h1>Paddock</h1>
  <p>Sandboxes for agents.</p>
</main>
<footer>Copyrihgt 2019 The Authors</footer>
`;

/** Creates a repository with one commit, and returns its git command and a bundle of it. */
export async function repository(t, name = 'site') {
  const parent = mkdtempSync(join(tmpdir(), 'paddock-ui-site-'));
  t.after(() => rmSync(parent, { recursive: true }));
  const cwd = join(parent, name);
  mkdirSync(cwd);
  const git = (...args) => run('git', ['-c', 'user.name=Test', '-c', 'user.email=test@localhost', ...args], { cwd, env: { PATH: process.env.PATH } });
  writeFileSync(join(cwd, 'index.html'), homePage);
  writeFileSync(join(cwd, 'TODO'), 'Fix the footer\n');
  await git('init', '-q', '-b', 'main');
  await git('add', '.');
  await git('commit', '-qm', 'Add the home page');
  await git('bundle', 'create', '-q', 'repo.bundle', 'HEAD');
  return { git, cwd, bundle: join(cwd, 'repo.bundle') };
}

export const button = (scope, name) => scope.getByRole('button', { name, exact: true });
export const status = (page, name) => page.locator('.page-header').getByText(name, { exact: true }).waitFor();
