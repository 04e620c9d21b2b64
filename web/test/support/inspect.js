// The checks that every page must pass.
import assert from 'node:assert/strict';
import { join } from 'node:path';
import axe from 'axe-core';
import { patience, scratch, until } from './paddock.js';

export const wide = { width: 1280, height: 800 };
const narrow = { width: 390, height: 800 };

export const screenshot = (page, name) => page.screenshot({ path: join(scratch, 'screenshots', `${name}.png`), fullPage: true, caret: 'initial' });

/** Collects script errors, policy violations, internal server errors and requests to other origins. */
export async function watch(context, origin) {
  const problems = [];
  const checkOrigin = (url) => {
    if (!/^(data|blob|about):/.test(url) && new URL(url).host !== new URL(origin).host) problems.push(`request to another origin: ${url}`);
  };
  context.on('request', (request) => checkOrigin(request.url()));
  context.on('page', (page) => page.on('websocket', (socket) => checkOrigin(socket.url())));
  context.on('response', (response) => response.status() === 500 && problems.push(`status 500: ${response.url()}`));
  context.on('weberror', (error) => problems.push(`uncaught error: ${error.error().stack}`));
  context.on('console', (message) => {
    // Chromium logs every rejected API call, although the page handles it.
    const { url } = message.location();
    const handled = message.text().startsWith('Failed to load resource') && /\/ui\/api\/|\/favicon\.ico$/.test(url);
    if (message.type() === 'error' && !handled) problems.push(`console error: ${message.text()} (${url})`);
  });
  await context.addInitScript(() => {
    addEventListener('securitypolicyviolation', (event) => console.error(`policy violation: ${event.violatedDirective} ${event.blockedURI}`));
  });
  return problems;
}

async function audit(page, label, options) {
  if (!(await page.evaluate(() => 'axe' in window))) await page.evaluate(axe.source);
  const { violations } = await page.evaluate((given) => window.axe.run({ preload: false, resultTypes: ['violations'], ...given }), options);
  const findings = violations
    .filter(({ impact }) => impact === 'serious' || impact === 'critical')
    .flatMap(({ id, nodes }) => nodes.slice(0, 3).map(({ html, failureSummary }) => `${id}: ${html.slice(0, 200)}\n${failureSummary}`));
  assert.ok(findings.length === 0, `axe found problems in ${label}:\n${findings.join('\n')}`);
}

const frames = (page) => page.evaluate(() => new Promise((resolve) => requestAnimationFrame(() => requestAnimationFrame(resolve))));

async function useTheme(page, colorScheme) {
  await page.emulateMedia({ colorScheme });
  await page.locator(`html[data-theme=${colorScheme}]`).waitFor({ state: 'attached' });
  await frames(page);
}

/** Saves NAME-light, NAME-dark and NAME-narrow.png. Fails on a serious axe finding, or if a narrow window scrolls sideways. */
export async function inspect(page, name) {
  await page.locator('.state.loading').first().waitFor({ state: 'detached' });
  await screenshot(page, `${name}-light`);
  await audit(page, name);

  await useTheme(page, 'dark');
  await screenshot(page, `${name}-dark`);
  await audit(page, `${name} (dark)`, { runOnly: ['color-contrast', 'link-in-text-block'] });
  await useTheme(page, 'light');

  await page.setViewportSize(narrow);
  await frames(page);
  await screenshot(page, `${name}-narrow`);
  await until(`${name} to fit a narrow window`, () => page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), patience / 4);
  await page.setViewportSize(wide);
  await frames(page);
}
