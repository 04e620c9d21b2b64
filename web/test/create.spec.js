import assert from 'node:assert/strict';
import { spec, unique } from './harness.js';

const button = (scope, name) => scope.getByRole('button', { name, exact: true });

spec('create a sandbox with a size, a volume and a secret', async ({ page, open, check, api, cli, env }) => {
  const name = unique('sized');
  const sizes = ['--cpu', '250m', '--memory', '128Mi', '--max-memory', '256Mi', '--writable-layer-size', '64Mi'];
  await cli('tpl', 'create-from-image', '--image', env.image, '--alias', name, '--cmd', 'true', ...sizes);
  await api('POST', '/cube/volume', { name, size_bytes: 32 << 20 });
  await api('POST', '/cube/secret', { name, value: 'hidden', domains: ['api.example.com'], headers: ['Private-Token'] });

  await open(`/sandboxes?template=${name}`);
  await page.getByText('No sandbox matches').waitFor();
  await button(page, 'Create sandbox').click();
  const dialog = page.getByRole('dialog');
  await dialog.getByText('Size, volumes and secrets').click();
  await dialog.getByLabel('CPUs').fill('500m');
  await dialog.getByLabel('Memory').fill('1Gi');
  await dialog.getByLabel('Writable disk').fill('96Mi');
  await button(dialog, 'Add a volume').click();
  await dialog.getByLabel('Volume', { exact: true }).selectOption(name);
  await dialog.getByLabel('Mount path').fill('/data');
  await button(dialog, 'Add a secret').click();
  await dialog.getByLabel('Domain').fill('removed.example.com');
  await button(dialog, 'Add a secret').click();
  await dialog.getByRole('group', { name: 'secret 2' }).getByLabel('Secret').selectOption(name);
  await button(dialog.getByRole('group', { name: 'secret 1' }), 'Remove').click();
  await button(dialog, 'Create').click();
  await dialog.getByRole('alert').getByText('256').first().waitFor();
  await check('sandbox-create-sized');

  await dialog.getByLabel('Memory').fill('192Mi');
  await button(dialog, 'Create').click();
  await dialog.getByRole('alert').getByText('the template or snapshot sets').first().waitFor();
  await dialog.getByLabel('CPUs').fill('');
  await button(dialog, 'Create').click();
  await dialog.waitFor({ state: 'hidden' });
  const [{ sandbox_id: id }] = (await api('GET', `/cube/sandbox/list?template_id=${name}`)).data;
  const { sandbox } = await api('GET', `/cube/sandbox/info?sandbox_id=${id}`);
  const { milli_cpu, mem_bytes, disk_bytes } = sandbox;
  assert.deepEqual([milli_cpu, mem_bytes, disk_bytes], [250, 192 << 20, 96 << 20]);
  assert.deepEqual(sandbox.named_volumes, [{ name, path: '/data' }]);
  assert.deepEqual(sandbox.cube_network_config.inject, [{ domain: 'api.example.com', header: 'Private-Token', value: `\${secrets.${name}}` }]);
  assert.match(await cli('sandbox', 'exec', id, '--', 'cat', '/proc/mounts'), / \/data /);

  await cli('sandbox', 'delete', id);
  await cli('volume', 'delete', name);
  await cli('secret', 'delete', name);
  await cli('tpl', 'delete', name);
});

spec('name a sandbox, and find it by its name', async ({ page, open, check, api, cli }) => {
  const name = unique('named');
  const create = async () => {
    await open('/sandboxes');
    await button(page, 'Create sandbox').first().click();
    await page.getByRole('dialog').getByLabel('Name', { exact: true }).fill(name);
    await button(page.getByRole('dialog'), 'Create').click();
  };
  await create();
  await page.getByRole('heading', { name }).waitFor();
  const { sandbox_id: id } = await api('GET', `/cube/sandbox/find?ref=${name}`);
  await page.getByText(id).waitFor();

  await create();
  await page.getByRole('dialog').getByRole('alert').getByText(id).waitFor();

  await open(`/sandboxes?q=${name}`);
  const link = page.getByRole('link', { name, exact: true });
  await link.waitFor();
  await check('sandboxes-named');
  await link.click();
  await page.waitForURL(`**/sandboxes/${id}`);
  await cli('sandbox', 'delete', name);
});
