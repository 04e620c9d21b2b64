import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { cli, spec, unique } from './harness.js';
import { agent, button, repository, status } from './support/runs.js';
import { newTenant } from './support/tenants.js';

const markup = '<img src=x onerror=document.title=1><script>document.title=1</script>';

spec('a run is followed through a follow-up to its diff and its bundle', async ({ page, open, check, api, login, env, t }) => {
  const { git, cwd, bundle } = await repository(t);
  const thread = page.getByRole('log');
  const changes = page.getByRole('region', { name: 'Changed files' });
  const send = async (text) => {
    await page.getByLabel('Follow-up').fill(text);
    await page.keyboard.press('Control+Enter');
  };

  await open('/runs');
  await page.getByRole('link', { name: 'New run' }).click();
  await page
    .getByLabel('Task')
    .fill(
      'Fix the typo in the footer\nrun sed -i s/Copyrihgt/Copyright/ index.html\nrun rm TODO\nrun test -e TODO\nsay I fixed the typo in `index.html`, and removed the finished item.',
    );
  await page.getByLabel('Agent', { exact: true }).selectOption(agent);
  await page.getByLabel('Repository', { exact: true }).fill('git@git.invalid:site');
  await button(page, 'Start run').click();
  await page.getByRole('alert').getByText('Remedy:').waitFor();
  await button(page, 'Git bundle').click();
  await page.getByLabel('Bundle', { exact: true }).setInputFiles(join(cwd, 'TODO'));
  await button(page, 'Start run').click();
  await page.getByRole('alert').getByText('is not a Git bundle').waitFor();
  await page.getByLabel('Bundle', { exact: true }).setInputFiles(bundle);
  await page.getByLabel('Template').fill(env.template);
  await page.getByText('Limits and access').click();
  await check('run-new');
  await button(page, 'Start run').click();
  await page.waitForURL(/\/runs\/[0-9a-f-]{36}$/);
  const id = page.url().split('/').at(-1);

  // The tool calls and the uncommitted change appear while the run is open.
  await thread.locator('.tool', { hasText: 'test -e TODO' }).getByText('Failed').waitFor();
  await thread.locator('.agent code').getByText('index.html').waitFor();
  await status(page, 'Waiting');
  await changes.locator('.diff-code-insert').getByText('Copyright').waitFor();
  await page.getByText('Not saved yet').waitFor();
  await check('run-live');

  await open(`/sandboxes?q=${id}`);
  await page.getByRole('link', { name: `Run ${id.slice(-8)}` }).click();

  await send(`Add a note\nwrite <b>note.html ${markup}\nsay ${markup} [link](javascript:alert(1))`);
  await thread.locator('.agent').getByText(`${markup} [link](javascript:alert(1))`).waitFor();
  await changes.getByText('<b>note.html').waitFor();
  await status(page, 'Waiting');
  await button(page, 'Finish and save').click();
  await status(page, 'Completed');
  await page.getByText('Saved', { exact: true }).waitFor();
  await changes.locator('.diff-code-insert').getByText(markup).waitFor();
  assert.deepEqual(await changes.locator('summary code').allTextContents(), ['<b>note.html', 'TODO', 'index.html']);
  assert.equal(await page.locator('.pane-body :is(img, script, a)').count(), 0);
  assert.equal(await thread.getByText(/^(Queued|Not delivered)$/).count(), 0);
  assert.match(await page.title(), /^Fix the typo in the footer/);

  const items = () => thread.locator('.message p, .tool summary code').allTextContents();
  const followed = await items();
  await page.reload();
  await thread.locator('.agent').getByText(markup).waitFor();
  assert.deepEqual(await items(), followed);
  await button(page, 'Split').click();
  await changes.locator('.diff-split').waitFor();
  await check('run-finished');

  const [download] = await Promise.all([page.waitForEvent('download'), page.getByRole('link', { name: 'Git bundle' }).click()]);
  const { revision } = (await api('GET', `/api/v1/tenants/default/runs/${id}`)).delivery;
  const file = await download.path();
  assert.equal(download.suggestedFilename(), `run-${id.slice(-8)}.bundle`);
  assert.equal(createHash('sha256').update(readFileSync(file)).digest('hex'), revision.bundle.sha256);
  await git('fetch', '-q', file, revision.ref);
  assert.match(await git('show', 'FETCH_HEAD:index.html'), /Copyright 2019/);

  // A second run continues from the first, and is cancelled during its turn.
  await send('Update the year\nrun sed -i s/2019/2026/ index.html\nhang');
  await page.getByRole('heading', { name: 'Update the year' }).waitFor();
  await changes.locator('.diff-code-insert').getByText('2026').waitFor();
  await send('This arrives too late');
  await thread.getByText('Queued').waitFor();
  await button(page, 'Cancel run').click();
  await button(page.getByRole('dialog'), 'Stop the run').click();
  await status(page, 'Cancelled');
  await thread.getByText('Not delivered').waitFor();
  await page.getByText('Saved', { exact: true }).waitFor();
  const second = page.url();

  await page.getByRole('navigation', { name: 'Breadcrumb' }).getByRole('link').click();
  const row = page.getByRole('row').filter({ hasText: id.slice(-8) });
  await row.getByText('+2 −2').waitFor();
  await row.getByText('· repo').waitFor();
  await button(page, 'In progress').click();
  await row.waitFor({ state: 'detached' });

  await page.goto(second);
  await button(page, 'Delete').click();
  await button(page.getByRole('dialog'), 'Delete').click();
  await page.waitForURL(/\/runs$/);
  await page.goto(second);
  await page.getByRole('alert').getByText('not_found', { exact: true }).waitFor();

  await login((await api('POST', '/cube/key', { tenant: 'default', role: 'read-only' })).key.secret);
  await open(`/runs/${id}`);
  await changes.getByText('index.html').waitFor();
  assert.equal(
    await page
      .getByLabel('Follow-up')
      .or(button(page, 'Delete'))
      .or(page.getByRole('link', { name: 'Git bundle' }))
      .count(),
    0,
  );
});

spec('the diff reveals hidden characters and work outside the branch', async ({ page, open, check, env, t }) => {
  const { cwd } = await repository(t);
  const changes = page.getByRole('region', { name: 'Changed files' });
  const start = async (script) =>
    open(`/runs/${(await cli('run', '--detach', '--agent', agent, '--template', env.template, script, { cwd })).trim()}`);

  await start('run rm TODO; git stash; bash -c ": </dev/tcp/blocked.example.test/80"');
  await changes.getByText('stash/0').waitFor();
  await button(page, 'Egress log').click();
  await page.getByRole('dialog').getByText('--allow-out blocked.example.test', { exact: true }).waitFor();
  await check('run-egress');

  await start(String.raw`run printf 'a /* \342\200\256 } \033 \r */\r\n' >b.js; git tag v1; git bisect start`);
  await changes.getByText('tags/v1').waitFor();
  await changes.getByText('git bisect').waitFor();
  await changes.getByText('Hidden characters').waitFor();
  assert.equal((await changes.locator('.diff-code-insert').textContent()).trim(), 'a /* <U+202E> } <U+001B> <U+000D> */');
  await check('run-other-work');
});

spec('a run that loses its sandbox shows its autosave', async ({ page, open, api, env, t }) => {
  const { cwd } = await repository(t);
  const id = (await cli('run', '--detach', '--keep-open', '--agent', agent, '--template', env.template, 'write kept.txt work', { cwd })).trim();
  await open(`/runs/${id}`);
  await page.getByText('Autosaved', { exact: true }).waitFor();
  await cli('sandbox', 'delete', (await api('GET', `/api/v1/tenants/default/runs/${id}`)).sandboxId);
  await page.getByRole('alert').getByText('autosave with the work as of').waitFor();
  await page.getByText('Autosave', { exact: true }).waitFor();
  await page.getByRole('region', { name: 'Changed files' }).getByText('kept.txt').waitFor();
});

spec('a run that fails shows the cause and the remedy', async ({ page, open, check, t }) => {
  const { cwd } = await repository(t);
  const template = unique('missing');
  const id = await cli('run', '--detach', '--agent', agent, '--template', template, 'Fix the footer', { cwd });
  await open(`/runs/${id.trim()}`);
  await status(page, 'Failed');
  await page.getByRole('alert').getByText('Remedy:').waitFor();
  await page.getByText('No work was saved').waitFor();
  await check('run-failed');

  await open('/');
  const row = (table) =>
    page
      .getByRole('table', { name: table, exact: true })
      .getByRole('row')
      .filter({ hasText: id.trim().slice(-8) });
  await row('Latest runs').getByText('Failed').waitFor();
  await row('Failed runs').getByText(template).waitFor();
  await check('overview-runs');
  await page.locator('.card', { hasText: 'Failed runs' }).getByRole('link', { name: 'Show all' }).click();
  await row('Runs').waitFor();
  assert.equal(await page.getByRole('table').getByText('Completed').count(), 0);
});

spec('the page says what is missing before a first run', async ({ page, open, check, login }) => {
  const { key, tenant } = await newTenant('member');
  await login(key.secret);
  await open('/runs');
  await page.getByText(`paddock agent add opencode --tenant ${tenant}`).waitFor();
  await page.getByText('No runs yet').waitFor();
  await check('runs-setup');

  // The shared server has a cloud role, so this part changes what the session says.
  await page.route('**/ui/api/session', async (route) =>
    route.fulfill({ json: { key_id: key.id, role: 'member', tenant, grants: {}, cloud: false } }),
  );
  await page.reload();
  await page.getByText('Runs need the cloud role').waitFor();
});
