import assert from 'node:assert/strict';
import { spec, until } from './harness.js';
import { newTenant } from './support/tenants.js';

const stat = (page, name) => page.getByRole('group', { name });

spec('the overview counts creates and failures as they happen', async ({ page, open, check, api, env, t }) => {
  await open('/');
  await stat(page, 'Healthy hosts').getByRole('link', { name: '1' }).waitFor();
  const { sandbox_id } = await api('POST', '/cube/sandbox', { template_id: env.template });
  t.after(() => api('DELETE', '/cube/sandbox', { sandbox_id }));
  await assert.rejects(api('POST', '/cube/sandbox', { template_id: env.template, containers: [{ resources: { cpu: '500' } }] }));

  await until('the new counts', async () => {
    const { created, failed } = (await api('GET', '/cube/stats')).stats.creates;
    return created >= 2 && failed >= 1 && page.getByText(`${created} requested, ${failed} failed`).isVisible();
  });
  await page.getByRole('table', { name: 'Recent failures' }).getByText('no_capacity').first().waitFor();
  assert.ok(Number(await page.getByRole('meter', { name: 'Memory' }).getAttribute('aria-valuenow')) > 0);
  await check('overview');

  const response = page.waitForResponse(/\/cube\/stats\?window=86400/);
  await page.getByRole('button', { name: '24h' }).click();
  assert.ok((await response).ok());
});

spec(
  'a new tenant sees the first steps and its own quota',
  async ({ page, open, login, check }) => {
    const { key } = await newTenant('member', { quota: { memory_bytes: 8 * 2 ** 30 } });
    await login(key.secret);
    await open('/');
    await stat(page, 'Memory allocated').getByText('of 8 GiB quota').waitFor();
    await page.getByRole('link', { name: 'Build a template' }).waitFor();
    assert.equal(await stat(page, 'Healthy hosts').count(), 0);
    await check('overview-first-steps');
  },
  { loggedOut: true },
);

spec(
  'a read-only key is offered no change, and the server refuses one',
  async ({ page, open, login, env }) => {
    const { key } = await newTenant('read-only');
    await login(key.secret);
    await open('/');
    await page.getByRole('heading', { name: 'Build a template' }).waitFor();
    await page.getByRole('banner').getByText('read-only').waitFor();
    assert.equal(await page.getByRole('link', { name: /Build a template|Create a sandbox|Hosts/ }).count(), 0);

    const status = await page.evaluate(async (template_id) => {
      const headers = { 'X-Paddock-Proof': localStorage.getItem('paddock.proof'), 'Content-Type': 'application/json' };
      return (await fetch('/ui/api/master/cube/sandbox', { method: 'POST', headers, body: JSON.stringify({ template_id }) })).status;
    }, env.template);
    assert.equal(status, 403);

    await open('/hosts');
    await page.getByRole('alert').getByText('permission_denied').waitFor();
  },
  { loggedOut: true },
);
