import assert from 'node:assert/strict';
import { spec } from './harness.js';
import { addHosts } from './support/hosts.js';

const button = (scope, name) => scope.getByRole('button', { name, exact: true });
const heading = (page, name) => page.getByRole('heading', { name }).waitFor();
const filters = (page) => page.getByRole('list', { name: 'Hosts left after each filter' });

spec('a host shows its sandboxes, is cordoned and drained, and both placements are explained', async ({ page, open, check, api, env, t }) => {
  const { sandbox_id } = await api('POST', '/cube/sandbox', { template_id: env.template });
  t.after(async () => {
    await api('DELETE', '/internal/meta/nodes/host-1/isolation');
    await api('DELETE', '/cube/sandbox', { sandbox_id });
  });
  await open('/hosts');
  await page.getByRole('link', { name: 'host-1' }).click();
  const row = page.getByRole('row').filter({ has: page.locator(`a[href$='${sandbox_id}']`) });
  await row.waitFor();
  await check('host');

  await row.getByRole('link', { name: 'Why here?' }).click();
  await heading(page, 'Placed on host-1');
  await page.getByRole('table', { name: 'Parts of the scores' }).getByText('Most CPU and memory free').waitFor();
  await check('why-here');

  await page.goBack();
  await button(page, 'Cordon').click();
  await button(page.getByRole('dialog'), 'Cordon').click();
  await page.getByText('The host is cordoned').waitFor();
  await assert.rejects(api('POST', '/cube/sandbox', { template_id: env.template }), /no_host/);

  await button(page, 'Drain').click();
  await check('host-drain');
  await button(page.getByRole('dialog'), 'Drain').click();
  await page.getByText(/The drain is waiting for \d+ sandbox.*Nothing is deleted/).waitFor();
  await button(page, 'Drain').click();
  await page.getByLabel('Move sandboxes').check();
  await button(page.getByRole('dialog'), 'Drain').click();
  await page.getByRole('table', { name: 'Cannot move' }).locator(`a[href$='${sandbox_id}']`).waitFor();
  await check('host-blocked');
  await button(page, 'Uncordon').click();
  await page.locator('.page-header').getByText('Healthy').waitFor();

  const [refused] = (await api('GET', '/cube/sandbox/list?all=true&limit=1')).data;
  await open('/placement');
  await page.getByRole('table', { name: 'Failed creates' }).locator(`a[href$='${refused.sandbox_id}']`).click();
  await heading(page, 'Why nowhere?');
  await filters(page).getByText('Healthy and not cordoned').waitFor();
  await page.getByText('Uncordon a host').waitFor();
  await check('why-nowhere');
  await page.getByRole('link', { name: 'Where would it go now?' }).click();
  await heading(page, 'It would run on host-1');
});

spec('a dry run pictures the filters and scores of a fleet', async ({ page, open, check, env, t }) => {
  await addHosts(t, [
    { id: 'rack-a1', cpu: 2, memory: 8 },
    { id: 'rack-a2', cpu: 7, memory: 20 },
    { id: 'rack-a3', cpu: 9, memory: 40 },
    { id: 'rack-b1', cpu: 15.5, memory: 30 },
    { id: 'rack-b2', cpu: 6, memory: 63 },
    { id: 'rack-b3', empty: true },
    { id: 'rack-c1', fault: 'its <b>disk</b> is gone' },
  ]);
  await open('/hosts');
  await page.getByRole('row').filter({ hasText: 'rack-c1' }).getByText('Not ready').waitFor();
  await check('hosts');
  await page.getByRole('searchbox', { name: 'Search hosts' }).fill('rack-b');
  await page.getByText('1–3 of 3').waitFor();
  await page.getByRole('combobox', { name: 'Health' }).selectOption('not_ready');
  await page.getByText('No host matches').waitFor();

  await page.getByRole('link', { name: 'Where would it fit?' }).click();
  await page.getByLabel('Template').fill(env.template);
  await page.getByLabel('vCPU').fill('4');
  await page.getByLabel('Memory (MiB)').fill('8192');
  await page.getByLabel('Only on hosts').fill('rack-a1 rack-a2 rack-a3 rack-b1 rack-b2 rack-b3 rack-c1');
  await page.getByText(/3 of 8 hosts passed every filter\. It leads rack-a2 by .*Most CPU and memory free/).waitFor();
  await heading(page, 'It would run on rack-a1');
  await filters(page).getByText('not ready: its <b>disk</b> is gone').waitFor();
  await filters(page).getByText('3500m short').waitFor();
  await check('placement-fits');

  await page.getByLabel('Memory (MiB)').fill(String(60 * 1024));
  await heading(page, 'No host has enough capacity');
  await page.getByRole('list', { name: 'The request on the nearest host' }).getByText('4 GiB short').waitFor();
  await check('placement-full');

  await page.getByLabel('Template').fill('no-such-template');
  await page.getByRole('alert').getByText('Remedy:').waitFor();
});
