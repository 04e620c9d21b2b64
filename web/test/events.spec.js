import { spec } from './harness.js';

spec('an event updates a list that does not poll', async ({ page, open, api, env, t }) => {
  await page.addInitScript('window.setInterval = () => 0');
  const following = page.waitForRequest(/\/cube\/events\?.*after=/);
  await open('/sandboxes');
  await page.getByRole('heading', { name: 'Sandboxes', exact: true }).waitFor();
  await following;
  const { sandbox_id: sandbox } = await api('POST', '/cube/sandbox', { template_id: env.template });
  t.after(() => api('DELETE', '/cube/sandbox', { sandbox_id: sandbox }));
  await page.locator(`a[href$="${sandbox}"]`).waitFor();
});
