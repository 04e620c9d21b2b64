// Browser tests. Run them with scripts/test-ui.sh, which starts the server that they share.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { after, test } from 'node:test';
import { chromium } from 'playwright-core';
import { isolatedBrowser } from './support/browser.js';
import { inspect, screenshot, watch, wide } from './support/inspect.js';
import { clients, control, patience, run, stateFile, until } from './support/paddock.js';

export { run, until };

/** The server's `url` and operator `key`, a ready `template`, a small `image`, a scripted `model` and a `forge`. */
export const env = JSON.parse(readFileSync(stateFile, 'utf8'));
export const { api, cli } = clients(env);

/** A name that no other test uses, even on a server that has run this test before. */
export const unique = (prefix) => `${prefix}-${randomBytes(3).toString('hex')}`;

// A notification is shown for only a few seconds, which a busy machine can miss, so the page records them.
function recordNotifications() {
  window.notifications = new Set();
  new MutationObserver(() => {
    for (const toast of document.querySelectorAll('.toasts .toast')) window.notifications.add(toast.textContent);
  }).observe(document, { childList: true, subtree: true });
}

/** Waits until the page has shown a notification that contains the text. */
export const notified = (page, text) =>
  until(`the notification '${text}'`, () => page.evaluate((part) => [...window.notifications].some((shown) => shown.includes(part)), text));

let launched;
async function launch() {
  return chromium.launch({ ...(await isolatedBrowser(env.url)), args: ['--disable-gpu', '--disable-quic'], timeout: patience });
}
after(async () => (await launched)?.close());

async function logIn(page, key) {
  // An empty page of the console's origin, to reach its storage.
  await page.route('/ui/blank', (route) => route.fulfill({ contentType: 'text/html', body: '' }), { times: 1 });
  await page.goto('/ui/blank');
  const response = await page.request.post('/ui/api/session', { data: { key }, headers: { Origin: env.url } });
  assert.ok(response.ok(), await response.text());
  await page.evaluate((proof) => localStorage.setItem('paddock.proof', proof), (await response.json()).proof);
}

/**
 * Declares a test with a browser profile of its own, logged in as the operator unless `loggedOut` is set.
 * It fails on a script error, a policy violation, a status 500 or a request to another origin.
 */
export function spec(name, body, { loggedOut = false } = {}) {
  test(name, async (t) => {
    const browser = await (launched ??= launch());
    const context = await browser.newContext({ baseURL: env.url, viewport: wide, colorScheme: 'light', reducedMotion: 'reduce', locale: 'en-US' });
    context.setDefaultTimeout(patience);
    const problems = await watch(context, env.url);
    await context.addInitScript(recordNotifications);
    const allowed = [];
    let stopped = false;
    const page = await context.newPage();
    try {
      if (!loggedOut) await logIn(page, env.key);
      await body({
        t,
        page,
        env,
        api,
        cli,
        /** Loads a page, such as /sandboxes. */
        open: (path) => page.goto(`/ui${path}`),
        /** Replaces the session with that of another key. Call `open` next. */
        login: (key) => logIn(page, key),
        check: (screenshotName) => inspect(page, screenshotName),
        /** Accepts the problems that match a regular expression. */
        allow: (pattern) => allowed.push(pattern),
        server: {
          stop() {
            stopped = true;
            allowed.push(/net::ERR_|WebSocket connection/);
            return control('stop');
          },
          start: () => control('start'),
        },
      });
      assert.deepEqual(
        problems.filter((problem) => !allowed.some((pattern) => pattern.test(problem))),
        [],
      );
    } catch (error) {
      for (const problem of problems) t.diagnostic(problem);
      await screenshot(page, `FAILED-${name.replace(/\W+/g, '-')}`).catch(() => {}); // the page may have crashed
      throw error;
    } finally {
      await context.close();
      if (stopped) await control('start');
    }
  });
}
