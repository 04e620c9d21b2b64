import assert from 'node:assert/strict';
import { spec, unique } from './harness.js';

const button = (scope, name) => scope.getByRole('button', { name, exact: true });
const tab = (page, name) => page.getByRole('navigation', { name: 'Access' }).getByRole('link', { name });

spec('a tenant gets a quota and a key, which is shown once, audited and revoked', async ({ page, open, check, api, login, env }) => {
  const tenant = unique('acme');
  const keyName = `<i>${unique('ci')}</i>`;
  const dialog = page.getByRole('dialog');

  await open('/access');
  await tab(page, 'Tenants').click();
  await button(page, 'New tenant').click();
  await dialog.getByLabel('Name', { exact: true }).fill('Not A Name');
  await page.keyboard.press('Enter');
  await dialog.getByRole('alert').getByText('Remedy:').waitFor();
  await dialog.getByLabel('Name', { exact: true }).fill(tenant);
  await dialog.getByLabel('Sandboxes', { exact: true }).fill('20');
  await dialog.getByLabel('Memory (GiB)').fill('1.5');
  await page.keyboard.press('Enter');
  const row = page.getByRole('row').filter({ hasText: tenant });
  await row.getByText('of 1.5 GiB').waitFor();

  await button(page, `Edit ${tenant}`).click();
  await api('POST', '/cube/tenant/update', { name: tenant, quota: { sandboxes: 30 } }); // the dialog must not undo this
  await dialog.getByLabel('vCPU').fill('2.5');
  await dialog.getByLabel('Choose a driver').check();
  await check('tenant-edit');
  await button(dialog, 'Save').click();
  await row.getByText('of 2.5 vCPU').waitFor();
  const { quota, grants } = (await api('GET', `/cube/tenant?name=${tenant}`)).tenant;
  assert.deepEqual(quota, { sandboxes: 30, cpu_millis: 2500, memory_bytes: 1.5 * 2 ** 30, disk_bytes: 0, storage_bytes: 0, creates_per_second: 0 });
  assert.ok(grants.drivers && grants.sandboxes && !grants.hosts);
  await check('tenants');

  await row.getByRole('link', { name: tenant }).click();
  await page.getByText('No keys').waitFor();
  await button(page, 'New key').click();
  await dialog.getByLabel('Name').fill(keyName);
  await check('key-new');
  await button(dialog, 'Create key').click();
  const secret = await dialog.locator('pre').textContent();
  assert.equal((await api('GET', '/cube/tenant', undefined, secret)).tenant.name, tenant);
  await button(dialog, 'Done').click();
  await page.getByRole('cell').getByText(keyName).waitFor();
  assert.ok(!(await page.content()).includes(secret));
  await check('keys');

  await login(secret);
  await open('/access/keys');
  await page.getByRole('group', { name: 'Memory now' }).getByText('of a quota of 1.5 GiB').waitFor();
  assert.deepEqual(await tab(page).allTextContents(), ['Secrets', 'Usage', 'Audit']);
  await check('usage-member');

  await login(env.key);
  await open(`/access/keys?tenant=${tenant}`);
  await button(page, `Revoke ${keyName}`).click();
  await button(dialog, 'Revoke').click();
  await page.getByRole('cell', { name: 'Revoked' }).waitFor();
  await assert.rejects(api('GET', '/cube/tenant', undefined, secret), /: 401 /);

  await tab(page, 'Usage').click();
  await page.getByRole('cell', { name: tenant }).waitFor();
  await check('usage');

  await tab(page, 'Audit').click();
  const entries = page.getByRole('table', { name: 'Audit log' });
  await button(entries, 'key.revoke').first().waitFor();
  await check('audit');
  await page.getByRole('combobox', { name: 'Action' }).selectOption('tenant.');
  await button(entries, 'key.revoke').first().waitFor({ state: 'detached' });
  await page.getByRole('searchbox', { name: 'Search the audit log' }).fill(tenant);
  await page.getByText('1–3', { exact: true }).waitFor();
  await button(entries, 'tenant.create').click();
  await page.getByText('1–1', { exact: true }).waitFor();
  await page.getByRole('textbox', { name: 'Actor' }).fill('nobody');
  await page.getByText('No entry matches').waitFor();
  await button(page, 'Clear filters').click();
  await button(entries, 'key.revoke').first().waitFor();

  await tab(page, 'Tenants').click();
  await button(page, `Delete ${tenant}`).click();
  await button(dialog, 'Delete').click();
  await row.waitFor({ state: 'detached' });
});

spec('a secret is stored, rotated and deleted, and never shown', async ({ page, open, check, api }) => {
  const name = unique('github');
  const dialog = page.getByRole('dialog');
  const row = page.getByRole('row').filter({ hasText: name });
  const save = async (value) => {
    await dialog.getByLabel('Value').fill(value);
    await button(dialog, 'Save').click();
    await dialog.waitFor({ state: 'detached' });
  };

  await open('/access/secrets');
  await button(page, 'New secret').click();
  await dialog.getByLabel('Name').fill(name);
  await dialog.getByLabel('Domains').fill('api.example.com');
  await save('hunter1');
  await button(row, `Rotate ${name}`).click();
  await save('hunter2');
  await row.getByRole('cell', { name: '2', exact: true }).waitFor();
  assert.deepEqual((await api('GET', `/cube/secret?name=${name}`)).secret.domains, ['api.example.com']);
  assert.ok(!(await page.content()).includes('hunter'));
  await check('secrets');

  await button(row, `Delete ${name}`).click();
  await button(dialog, 'Delete').click();
  await row.waitFor({ state: 'detached' });
});
