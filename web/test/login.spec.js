import assert from 'node:assert/strict';
import { spec } from './harness.js';
import { newTenant } from './support/tenants.js';

const heading = (page, name) => page.getByRole('heading', { level: 1, name }).waitFor();

async function submitKey(page, key) {
  await page.getByLabel('API key').fill(key);
  await page.keyboard.press('Enter');
}

spec(
  'a key logs in, stays out of the browser, and logs out in every tab',
  async ({ page, open, check, env }) => {
    await open('/templates');
    await submitKey(page, 'not-a-key');
    await page.getByRole('alert').getByText('Remedy:').waitFor();
    await check('login');

    await submitKey(page, ` ${env.key} `);
    await page.getByRole('button', { name: 'Log out' }).waitFor();
    assert.equal(new URL(page.url()).pathname, '/ui/templates');
    assert.equal(await page.evaluate(() => document.cookie), '');
    assert.ok(!JSON.stringify(await page.context().storageState()).includes(env.key));

    const second = await page.context().newPage();
    await second.goto('/ui/');
    await second.getByRole('button', { name: 'Log out' }).click();
    await heading(second, 'Log in');
    await heading(page, 'Log in');
  },
  { loggedOut: true },
);

spec(
  'a link from paddock ui logs in once',
  async ({ page, cli }) => {
    const [link] = (await cli('ui')).match(/http\S+#token=\S+/);
    await page.goto(link);
    await heading(page, 'Overview');
    assert.equal(new URL(page.url()).hash, '');

    await page.getByRole('button', { name: 'Log out' }).click();
    await heading(page, 'Log in');
    await page.goto(link);
    await page.getByRole('alert').getByText('paddock ui').waitFor();
    await heading(page, 'Log in');
  },
  { loggedOut: true },
);

spec(
  'a link asks before it replaces a session',
  async ({ page, open, login, cli }) => {
    const { key } = await newTenant('member');
    await login(key.secret);
    await open('/');
    await heading(page, 'Overview');
    const proofs = () => page.evaluate(() => JSON.stringify(globalThis.localStorage));
    const before = await proofs();
    const [link] = (await cli('ui')).match(/http\S+#token=\S+/);
    await Promise.all([page.waitForEvent('dialog').then((dialog) => dialog.dismiss()), page.goto(link, { waitUntil: 'commit' })]);
    await heading(page, 'Overview');
    assert.equal(await proofs(), before);
  },
  { loggedOut: true },
);

spec(
  'revoking a key ends its session',
  async ({ page, open, login, api }) => {
    const { key } = await newTenant('member');
    await login(key.secret);
    await open('/');
    await page.getByRole('group', { name: 'Running sandboxes' }).waitFor();
    await api('POST', '/cube/key/revoke', { id: key.id });
    await page.getByText('Your session has ended').waitFor();
  },
  { loggedOut: true },
);
