import assert from 'node:assert/strict';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { api, cli, env, spec, unique } from './harness.js';

const markup = '<img src=x onerror=document.title=1>';

const button = (scope, name) => scope.getByRole('button', { name, exact: true });
const state = (page, name) => page.locator('.page-header').getByText(name, { exact: true }).waitFor();

async function startBuild(page, name) {
  await page.getByLabel('Name', { exact: true }).fill(name);
  await page.getByLabel('Start command').fill('sleep 3600');
  await page.getByLabel('CPUs').fill('250m');
  await page.getByLabel('Memory').fill('128Mi');
  await page.getByLabel('Writable disk').fill('64Mi');
  await button(page, 'Build').click();
}

spec('build a template from an image, redo it and delete it', async ({ page, open, check }) => {
  const name = unique('image');
  await open('/templates');
  await page.getByRole('link', { name: 'Build template' }).click();
  await page.getByRole('textbox', { name: 'Image' }).fill(env.image.replace('busybox', 'missing'));
  await startBuild(page, name);
  await page.getByRole('alert').getByText('Remedy:').waitFor();
  await check('template-build-failed');

  await button(page, 'Edit and build again').click();
  assert.equal(await page.getByLabel('Name', { exact: true }).inputValue(), name);
  await page.getByRole('textbox', { name: 'Image' }).fill(env.image);
  await check('template-new');
  await button(page, 'Build').click();
  await state(page, 'Ready');
  await page.getByText('End of log').waitFor();
  await page.getByText('Ready on 1 of 1 host.').waitFor();

  await page.getByRole('link', { name: 'View template' }).click();
  await page
    .getByRole('table', { name: 'Replicas' })
    .getByRole('row', { name: /host-1.*Ready/ })
    .waitFor();
  await page.getByText('128 MiB').waitFor();
  await check('template');

  const dialog = page.getByRole('dialog');
  await button(page, 'Redo').click();
  await dialog.getByText('Will be reused').waitFor();
  await check('template-redo');
  await button(dialog, 'Redo').click();
  await page.getByRole('heading', { name: /^Redo of/ }).waitFor();
  await state(page, 'Ready');

  await open('/templates');
  await page.getByRole('link', { name }).waitFor();
  await check('templates');
  await page.getByRole('searchbox', { name: 'Search templates' }).fill(name);
  await page.getByRole('link', { name: env.template, exact: true }).waitFor({ state: 'detached' });
  await page.getByRole('link', { name }).click();

  const { sandbox_id } = await api('POST', '/cube/sandbox', { template_id: name });
  await button(page, 'Delete').click();
  await dialog.getByText('The template is in use').waitFor();
  assert.ok(await button(dialog, 'Delete').isDisabled());
  await check('template-delete');
  await api('DELETE', '/cube/sandbox', { sandbox_id });
  await button(dialog, 'Delete').click();
  await page.getByRole('heading', { name: 'Templates' }).waitFor();
  await assert.rejects(api('GET', `/cube/template?template_id=${name}`), /404/);
});

spec('build a template from a directory with a Dockerfile', async ({ t, page, open, check }) => {
  const name = unique('app');
  const long = `src/${'é'.repeat(80)}.txt`;
  const files = {
    Dockerfile: `FROM ${env.image}\nARG WHO\nCOPY . /app\nRUN /app/greet.sh "$WHO" | tee /greeting\n`,
    '.dockerignore': '# comment\n**/*.log\n!src/keep.log\n/node_modules/\n.*\nDockerfile\n',
    'greet.sh': '#!/bin/sh\necho "hello $1"\n',
    [long]: 'x'.repeat(513),
    'src/keep.log': '',
    'src/drop.log': '',
    'top.log': '',
    '.env': '',
    'node_modules/a/b.js': '',
  };
  const directory = await mkdtemp(join(tmpdir(), 'context-'));
  t.after(() => rm(directory, { recursive: true }));
  for (const [path, content] of Object.entries(files)) {
    await mkdir(dirname(join(directory, path)), { recursive: true });
    await writeFile(join(directory, path), content);
  }

  await open('/templates/new');
  await button(page, 'Dockerfile').click();
  const chooser = page.waitForEvent('filechooser');
  await button(page, 'Choose a directory').click();
  await (await chooser).setFiles(directory);
  await page.getByText(/3 files, .* \(6 ignored\)/).waitFor();
  assert.equal(await page.getByRole('textbox', { name: 'Dockerfile' }).inputValue(), files.Dockerfile);
  await page.getByText('Build options').click();
  await page.getByLabel('Build arguments').fill(`WHO=${markup} ${name}`);
  await check('template-new-dockerfile');
  await startBuild(page, name);
  await page.getByRole('log').getByText(`hello ${markup}`).waitFor();
  await state(page, 'Ready');
  assert.equal(await page.locator('img[src=x]').count(), 0);
  await page.getByRole('listitem').filter({ hasText: 'Run steps done' }).waitFor();
  await check('template-build');

  await button(page, 'Create sandbox').click();
  await button(page.getByRole('dialog'), 'Create').click();
  await state(page, 'Running');
  const id = await page.getByRole('heading', { level: 1 }).textContent();
  t.after(() => api('DELETE', '/cube/sandbox', { sandbox_id: id }));
  const output = await cli('sandbox', 'exec', id, '--', 'sh', '-c', 'cd /app; cat /greeting; find . -type f | sort; cat src/*.txt | wc -c');
  assert.equal(output, `hello ${markup} ${name}\n./greet.sh\n./src/keep.log\n./${long}\n513\n`);
});

spec('reject a bad Dockerfile, and stop a running build', async ({ page, open, check }) => {
  await open('/templates/new?source=dockerfile');
  const dockerfile = page.getByRole('textbox', { name: 'Dockerfile' });
  await dockerfile.fill(`FROM ${env.image}\nRUNN true\n`);
  await button(page, 'Build').click();
  await page
    .getByRole('alert')
    .getByText(/line 2/i)
    .first()
    .waitFor();

  await dockerfile.fill(`FROM ${env.image}\nRUN echo started-$((6*7)) && sleep 3600\n`);
  await startBuild(page, unique('slow'));
  await page.getByRole('log').getByText('started-42').waitFor();
  await page.reload();
  await page.locator('[aria-current=step]').getByText('Run steps').waitFor();
  await check('template-build-running');
  await button(page, 'Stop build').click();
  await button(page.getByRole('dialog'), 'Stop build').click();
  await state(page, 'Stopped');
  await page.getByText('End of log').waitFor();
});

spec('starters show their command, and a read-only key is offered no changes', async ({ page, open, login, check }) => {
  await open('/templates/new?source=starter');
  await page.getByText('paddock tpl starter base').waitFor();
  await check('template-starters');

  await login((await cli('key', 'create', '--tenant', 'default', '--role', 'read-only')).trim());
  for (const [path, text] of [
    ['/templates', 'Sandbox size'],
    [`/templates/${env.template}`, 'Each sandbox'],
    ['/templates/new', 'This key is read-only'],
  ]) {
    await open(path);
    await page.getByText(text).waitFor();
    assert.equal(
      await page
        .getByRole('main')
        .locator('.button', { hasText: /Create|Build|Redo|Delete/ })
        .count(),
      0,
    );
  }
});
