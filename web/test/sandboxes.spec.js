import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { after, before } from 'node:test';
import { api, cli, env, notified, spec, unique, until } from './harness.js';

const markup = '<img src=x onerror=document.title=1><b>bold';
const template = unique('small');

const list = async (query) => (await api('GET', `/cube/sandbox/list?${query}`)).data;
const info = async (id) => (await api('GET', `/cube/sandbox/info?sandbox_id=${id}`)).sandbox;
const create = async (request = {}) => (await api('POST', '/cube/sandbox', { template_id: template, ...request })).sandbox_id;
const shell = (id, command) => cli('sandbox', 'exec', id, '--', 'sh', '-c', command);

const button = (scope, name) => scope.getByRole('button', { name, exact: true });
const tab = (page, name) => page.getByRole('navigation', { name: 'Sandbox', exact: true }).getByRole('link', { name }).click();
const state = (page, name) => page.locator('.page-header').getByText(name, { exact: true }).waitFor();
const shownId = (page) => page.getByRole('heading', { level: 1 }).textContent();

async function submit(page, name) {
  await button(page.getByRole('dialog'), name).click();
  await page.getByRole('dialog').waitFor({ state: 'detached' });
}

async function assertNoMarkup(page) {
  assert.equal(await page.locator('img[src=x], b:text-is("bold")').count(), 0);
}

async function type(page, command, output) {
  await page.keyboard.type(`${command}\n`);
  await page.locator('.xterm-rows').getByText(output).first().waitFor();
}

before(() =>
  cli(
    'tpl',
    'create-from-image',
    '--image',
    env.image,
    '--alias',
    template,
    '--cmd',
    'true',
    '--cpu',
    '250m',
    '--memory',
    '128Mi',
    '--writable-layer-size',
    '64Mi',
  ),
);
after(async () => {
  for (const { sandbox_id } of await list(`template_id=${template}`)) await api('DELETE', '/cube/sandbox', { sandbox_id });
});

spec('create a sandbox, and edit its timers and network', async ({ page, open, check }) => {
  await open(`/sandboxes?template=${template}`);
  await page.getByText('No sandbox matches').waitFor();
  await button(page, 'Create sandbox').click();
  const dialog = page.getByRole('dialog');
  await dialog.getByLabel('Idle timeout').fill('90');
  await dialog.getByText('Labels, environment and network').click();
  await dialog.getByLabel('Labels').fill(`team=search\nnote=${markup}`);
  await dialog.getByLabel('Environment').fill('GREETING=a=b');
  await dialog.getByLabel('Allowed destinations').fill('http://not-a-domain/');
  await button(dialog, 'Create').click();
  await dialog.getByRole('alert').getByText('Remedy:').waitFor();
  await check('sandbox-create');
  await dialog.getByLabel('Allowed destinations').fill('');
  await submit(page, 'Create');

  await state(page, 'Running');
  const id = await shownId(page);
  assert.equal(await shell(id, 'echo $GREETING'), 'a=b\n');
  await page.getByText(`note=${markup}`).waitFor();
  await assertNoMarkup(page);
  await page.getByText('1h 30m').waitFor();
  await page.getByText(/vCPUs in use \d/).waitFor();
  await page.getByText(/In use [\d.]+ MiB/).waitFor();
  assert.equal(await page.getByRole('link', { name: 'Why here?' }).getAttribute('href'), `/ui/placement/${id}`);
  await check('sandbox');

  await button(page, 'Edit timers').click();
  await dialog.getByLabel('Idle timeout').fill('120');
  await dialog.getByLabel('When it expires').selectOption('pause');
  await submit(page, 'Save');
  await page.getByText('It is paused').waitFor();
  assert.equal((await info(id)).timeout, 7200);

  await tab(page, 'Network');
  await button(page, 'Edit ports').click();
  await dialog.getByLabel('Exposed ports').fill('3000, 8080');
  await submit(page, 'Save');
  const link = page.getByRole('link', { name: `3000-${id}` });
  assert.notEqual(new URL(await link.getAttribute('href')).hostname, new URL(env.url).hostname);
  assert.equal(await link.getAttribute('rel'), 'noopener noreferrer');
  const inject = [{ domain: 'api.example.com', header: 'X-Key', value: 'literal' }];
  await api('POST', '/cube/sandbox/update', { sandbox_id: id, cube_network_config: { inject } });
  await page.getByText('X-Key: [hidden]').waitFor();
  await button(page, 'Edit policy').click();
  await dialog.getByLabel('Allowed destinations').fill('*.example.com\nexample.org');
  await submit(page, 'Save');
  await page.getByText('example.org').waitFor();
  assert.deepEqual((await info(id)).cube_network_config.allowOut, ['*.example.com', 'example.org']);
  assert.equal((await info(id)).cube_network_config.inject.length, 1);
  await shell(id, 'busybox nslookup blocked.test || true');
  await page.getByText('--allow-out blocked.test', { exact: true }).waitFor();
  await check('sandbox-network');

  await button(page, 'Delete').click();
  await submit(page, 'Delete');
  await page.getByRole('heading', { name: 'Sandboxes' }).waitFor();
  assert.equal((await info(id)).status, 'TERMINATED');
});

spec('type in the terminal', async ({ page, open, check, server }) => {
  const id = await create();
  await open(`/sandboxes/${id}/terminal`);
  await page.getByText('Connected', { exact: true }).waitFor();
  await type(page, 'kept=$((6*7)); ls /; echo answer-$kept', 'answer-42');
  await type(page, `printf '<b>%s</b>\\n' bold`, '<b>bold</b>');
  await assertNoMarkup(page);
  await check('sandbox-terminal');

  // More than the server sends without an acknowledgment.
  await type(page, 'head -c 300000 /dev/zero; echo flood-$kept', 'flood-42');

  await tab(page, 'Logs');
  await tab(page, 'Terminal');
  await page.locator('.terminal-frame:focus-within').waitFor();
  await type(page, 'echo same-shell-$kept', 'same-shell-42');
  await page.keyboard.press('Control+.');
  await page.locator('input[type=checkbox]:focus').waitFor();

  await page.locator('.terminal-frame').click();
  await page.keyboard.type('exit 3\n');
  await page.getByText('The shell exited with status 3.').waitFor();
  await button(page, 'New shell').click();
  await page.getByText('Connected', { exact: true }).waitFor();
  await type(page, 'echo new-shell-${kept:-0}', 'new-shell-0');

  await type(page, 'kept=2; echo kept-$kept', 'kept-2');
  await server.stop();
  await page.getByText('Reconnecting', { exact: true }).waitFor();
  await server.start();
  await page.getByText('Connected', { exact: true }).waitFor();
  await type(page, 'echo restarted-$kept', 'restarted-2');
});

spec('browse, upload, preview and download files', async ({ page, open, check }) => {
  const id = await create();
  await shell(
    id,
    'mkdir -p /srv/app/src && cd /srv/app && echo old >notes.txt && head -c 9 /dev/zero >data.bin && ln -s /etc settings && seq 90000 >long.log',
  );
  await open(`/sandboxes/${id}/files`);
  await page.getByRole('link', { name: 'srv', exact: true }).click();
  await page.getByRole('link', { name: 'app', exact: true }).click();
  await button(page, 'notes.txt').waitFor();

  const name = `${markup} #?&%é.html`;
  const content = `<script>document.title = 1</script>${markup}\n`;
  const chooser = page.waitForEvent('filechooser');
  await button(page, 'Upload').click();
  await (
    await chooser
  ).setFiles([
    { name, mimeType: 'text/html', buffer: Buffer.from(content) },
    { name: 'notes.txt', mimeType: 'text/plain', buffer: Buffer.from('new') },
  ]);
  await page.getByRole('dialog').getByText('already has notes.txt.').waitFor();
  await submit(page, 'Replace');
  await notified(page, 'Uploaded 2 files');
  assert.equal(await shell(id, 'cat /srv/app/notes.txt'), 'new');
  await button(page, name).waitFor();
  await check('sandbox-files');

  await button(page, name).click();
  assert.equal(await page.getByLabel('File contents').textContent(), content);
  await assertNoMarkup(page);
  await check('sandbox-file-preview');
  await page.keyboard.press('Escape');
  for (const [file, text] of [
    ['data.bin', 'This is not a text file'],
    ['long.log', 'The first 256 KiB'],
  ]) {
    await button(page, file).click();
    await page.getByText(text).waitFor();
    await page.keyboard.press('Escape');
  }

  const download = async (file) => {
    const started = page.waitForEvent('download');
    await page.getByRole('link', { name: `Download ${file}` }).click();
    return started;
  };
  assert.equal(await readFile(await (await download(name)).path(), 'utf8'), content);
  assert.equal((await download('src')).suggestedFilename(), 'src.tar');

  await page.getByRole('link', { name: 'src', exact: true }).click();
  await page.getByText('This directory is empty').waitFor();
  await shell(id, 'cd /srv/app/src && touch $(seq 1000 1200)');
  await button(page, 'Refresh').click();
  await button(page, 'Next page').click();
  await button(page, '1200').waitFor();
  await open(`/sandboxes/${id}/files?path=/missing`);
  await page.getByRole('alert').getByText('file_not_found', { exact: true }).waitFor();
});

spec('see whether a volume is durable', async ({ page, open, check }) => {
  const name = unique('data');
  const shows = (text) => page.getByRole('row', { name }).getByRole('cell', { name: text }).waitFor();
  await cli('volume', 'create', name, '--size', '16Mi');
  await open('/sandboxes');
  await page.getByRole('link', { name: 'Volumes' }).click();
  await shows('No data yet');
  await cli('sandbox', 'delete', await create({ named_volumes: [{ name, path: '/data' }] }));
  await shows('On its host only');
  await cli('volume', 'persist', name);
  await shows('Durable stored as of');
  await check('volumes');
  await cli('volume', 'delete', name);
});

spec('follow logs, pause, resume, snapshot and fork', async ({ page, open, check }) => {
  const id = await create({ containers: [{ command: ['sh', '-c', `echo '${markup}'; touch /tmp/log; exec tail -f /tmp/log`] }] });
  await open(`/sandboxes/${id}/logs`);
  await page.getByRole('log').getByText(markup).waitFor();
  await shell(id, 'echo a later line >>/tmp/log; echo before >/root/file');
  await page.getByRole('log').getByText('a later line').waitFor();
  await assertNoMarkup(page);
  await check('sandbox-logs');

  await button(page, 'Pause').click();
  await state(page, 'Paused');
  await button(page, 'Make durable').click();
  await tab(page, 'Overview');
  await page.getByText('stored as of').waitFor();
  await tab(page, 'Files');
  await page.getByText('Resume it to browse its files.').waitFor();
  // The only host cannot be lost here, so the test supplies the master's rejection.
  const error = { code: 'copy_outdated', message: 'its copy is older', cause: '', remedy: '', retryable: false };
  await page.route('**/cube/sandbox/resume', (route) =>
    route.request().postDataJSON().allow_outdated ? route.fallback() : route.fulfill({ status: 409, json: { error } }),
  );
  await button(page, 'Resume').click();
  await submit(page, 'Resume');
  await page.getByRole('link', { name: 'root', exact: true }).waitFor();

  await tab(page, 'Snapshots');
  await button(page, 'Take snapshot').click();
  await page.getByRole('dialog').getByLabel('Name').fill('before-upgrade');
  await page.getByRole('dialog').getByLabel('Durable').check();
  await submit(page, 'Take snapshot');
  await page.getByRole('cell', { name: 'Durable stored as of' }).waitFor();
  await page.getByRole('cell', { name: 'before-upgrade' }).waitFor();
  await check('sandbox-snapshots');
  await shell(id, 'echo after >/root/file');
  await button(page, 'Roll back').click();
  await submit(page, 'Roll back');
  await notified(page, 'Rolled back');
  await button(page, 'Delete snapshot').click();
  await submit(page, 'Delete');
  await page.getByText('No snapshots').waitFor();

  await button(page, 'Fork').click();
  await submit(page, 'Fork');
  const fork = await until('the page of the fork', async () => ((await shownId(page)) === id ? undefined : shownId(page)));
  assert.equal(await shell(fork, 'cat /root/file'), 'before\n');
});

spec('search, and act on many sandboxes', async ({ page, open, check }) => {
  const batch = unique('batch');
  const ids = [];
  for (const note of [markup, 'second', 'third']) ids.push(await create({ timeout: 3600, labels: { batch, note } }));
  const bystander = await create();

  // Pages of two rows stand in for a list too long to create here.
  await page.route(/\/cube\/sandbox\/list\?/, (route) =>
    route.continue({
      url: route
        .request()
        .url()
        .replace(/limit=\d+/, 'limit=2'),
    }),
  );
  await open('/sandboxes');
  await page.getByRole('searchbox', { name: 'Search sandboxes' }).fill(batch);
  await page.getByText('1–2 of 3').waitFor();
  await page.reload();
  await button(page, 'Next page').click();
  const row = page.getByRole('row').filter({ has: page.getByLabel(`Select ${ids[0]}`) });
  await row.getByText(markup).waitFor();
  await assertNoMarkup(page);
  await button(row, 'Pause').click();
  await row.getByText('Paused').waitFor();

  await page.getByLabel('Select all on this page').check();
  await button(page, 'Select all 3 matching').click();
  await page.getByText('3 selected').waitFor();
  await page.unrouteAll();
  await button(page, 'Previous page').click();
  await page.getByText('1–3 of 3').waitFor();
  await check('sandboxes');

  await api('DELETE', '/cube/sandbox', { sandbox_id: ids[2] });
  const bar = page.getByRole('group', { name: 'Bulk actions' });
  await button(bar, 'Resume').click();
  await button(page.getByRole('dialog'), 'Resume').click();
  await page.getByText('2 of 3 succeeded, 1 failed. The others stay selected.').waitFor();
  await page.getByRole('table', { name: 'Failures' }).getByText('Remedy:').waitFor();
  await check('sandboxes-bulk-failure');
  await submit(page, 'Done');
  await page.getByText('1 selected').waitFor();
  await button(bar, 'Clear selection').click();

  await page.getByText('1–2 of 2').waitFor();
  await page.getByLabel('Select all on this page').check();
  await button(bar, 'Delete').click();
  await submit(page, 'Cancel');
  assert.equal((await list(`label=batch=${batch}&state=RUNNING`)).length, 2);
  await button(bar, 'Delete').click();
  await submit(page, 'Delete');
  await page.getByText('No sandbox matches').waitFor();
  assert.equal((await info(bystander)).status, 'RUNNING');
  await page.getByLabel('State').selectOption({ label: 'Ended' });
  await page.getByText('1–3 of 3').waitFor();
});

spec('a read-only key is offered no changes', async ({ page, open, login }) => {
  const id = await create();
  await login((await cli('key', 'create', '--tenant', 'default', '--role', 'read-only')).trim());
  const changes = page.getByRole('main').getByRole('button', { name: /Create|Pause|Delete|Fork|Edit|Take|Terminal/i });
  await open(`/sandboxes?q=${id}`);
  await page.getByText('1–1 of 1').waitFor();
  assert.equal(await changes.or(page.getByRole('checkbox')).count(), 0);
  for (const [name, text] of [
    ['terminal', 'Idle timeout'],
    ['network', 'Outgoing connections'],
    ['snapshots', 'No snapshots'],
  ]) {
    await open(`/sandboxes/${id}/${name}`);
    await page.getByText(text).first().waitFor();
    assert.equal(await changes.or(page.getByRole('link', { name: /Terminal|Screen|Files/ })).count(), 0);
  }
  await open(`/sandboxes/i${'0'.repeat(24)}`);
  await page.getByRole('alert').getByText('sandbox_not_found', { exact: true }).waitFor();
});

spec('waiting creates are shown with their reason', async ({ page, open, check }) => {
  const tenant = unique('queue');
  await cli('tenant', 'create', tenant, '--max-sandboxes', '1');
  const key = (await cli('key', 'create', '--tenant', tenant)).trim();
  await cli('tpl', 'share', template);
  const start = async () => (await cli('sandbox', 'create', template, '--api-key', key, '--wait', '5m')).trim();
  const first = await start();
  const second = start();
  await open('/sandboxes');
  const table = page.getByRole('table', { name: 'Waiting creates' });
  await table.getByText(`tenant ${tenant} would exceed its quota`).waitFor();
  await check('sandboxes-waiting');
  await cli('sandbox', 'delete', first);
  await table.waitFor({ state: 'detached' });
  await cli('sandbox', 'delete', await second);
  await cli('tpl', 'unshare', template);
});

spec('an idle sandbox is shown as idle, and stays asleep', async ({ page, open }) => {
  const id = await create({ idle_pause_ms: 100 });
  await open(`/sandboxes?template=${template}`);
  await page.getByRole('row').filter({ hasText: id }).getByText('Idle', { exact: true }).waitFor();
  const { generation } = await info(id);
  await open(`/sandboxes/${id}`);
  await state(page, 'Idle');
  await button(page, 'Pause').click();
  await state(page, 'Paused');
  assert.equal((await info(id)).generation, generation);
});
