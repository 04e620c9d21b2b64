import assert from 'node:assert/strict';
import { spec, unique, until } from './harness.js';

const searchBox = (page) => page.getByRole('combobox', { name: 'Find by ID or name' });

spec('an unknown address says so, and the keyboard and the theme work', async ({ page, open, check }) => {
  await open('/no/such/page');
  await page.getByRole('heading', { name: 'Page not found' }).waitFor();
  await page.keyboard.press('Tab');
  await page.locator(':focus', { hasText: 'Skip to content' }).press('Enter');
  await page.keyboard.press('Tab');
  await page.locator(':focus', { hasText: 'Go to the overview' }).waitFor();
  await check('not-found');

  await page.getByRole('button', { name: 'Use the dark theme' }).click();
  await page.reload();
  await page.getByRole('button', { name: 'Use the light theme' }).waitFor();
  assert.equal(await page.locator('html').getAttribute('data-theme'), 'dark');
});

spec('pasting an ID or a name finds its page', async ({ page, open, check, api, env, t }) => {
  const { sandbox_id: sandbox } = await api('POST', '/cube/sandbox', { template_id: env.template });
  t.after(() => api('DELETE', '/cube/sandbox', { sandbox_id: sandbox }));
  const { template_id: template } = await api('GET', `/cube/template?template_id=${env.template}`);
  await open('/');
  await searchBox(page).waitFor();

  for (const [text, path] of [
    [`  ${sandbox} `, `/sandboxes/${sandbox}`],
    [env.template, `/templates/${template}`],
    ['host-1', '/hosts/host-1'],
  ]) {
    await searchBox(page).fill(text);
    await page.keyboard.press('Enter');
    await page.waitForURL((url) => url.pathname.startsWith(`/ui${path}`));
  }

  const markup = `<b>${unique('x')}</b>%41&`;
  await page.keyboard.press('/');
  await page.keyboard.insertText(markup);
  await page.getByText('Nothing has exactly this ID or name').waitFor();
  await page.getByRole('option', { name: `“${markup}” in sandboxes` }).waitFor();
  await check('search');
  await page.keyboard.press('ArrowDown');
  await page.keyboard.press('Enter');
  await page.waitForURL((url) => url.pathname === '/ui/templates' && url.searchParams.get('q') === markup);
});

spec('the console reconnects after a server restart, without a reload or a login', async ({ page, open, check, server, api, env, t }) => {
  await open('/');
  const running = page.getByRole('group', { name: 'Running sandboxes' }).getByRole('link');
  await running.waitFor();
  await page.evaluate(() => (window.sameDocument = true));

  await server.stop();
  const banner = page.getByText('Connection lost');
  await banner.waitFor();
  await running.waitFor();
  await check('disconnected');

  await server.start();
  await banner.waitFor({ state: 'detached' });
  const { sandbox_id } = await api('POST', '/cube/sandbox', { template_id: env.template });
  t.after(() => api('DELETE', '/cube/sandbox', { sandbox_id }));
  await until('the new count', async () => Number(await running.textContent()) === (await api('GET', '/cube/stats')).stats.sandboxes.RUNNING);
  assert.ok(await page.evaluate(() => window.sameDocument));
});

spec('a page that could not load during an outage loads afterwards', async ({ page, open, server, allow }) => {
  allow(/dynamically imported module|Unable to preload/);
  await open('/');
  await page.getByRole('heading', { name: 'Overview' }).waitFor();
  await server.stop();
  await page.getByRole('navigation', { name: 'Main' }).getByRole('link', { name: 'Templates' }).click();
  await page.getByText('This page could not be shown').waitFor();
  await page.getByText('Connection lost').waitFor();
  await server.start();
  await page.getByRole('heading', { level: 1, name: 'Templates' }).waitFor();
});
