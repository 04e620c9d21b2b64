// Drives a sandbox's Chromium from this machine. The console's Screen tab shows it meanwhile.
import { Sandbox } from '@e2b/desktop';
import { chromium } from 'playwright-core';

const port = 9222;
const timeout = 300_000;

// The debugging port has no password, so the proxy must require the traffic token. Chromium rejects other host names.
const sandbox = await Sandbox.create({ timeoutMs: 3 * timeout, network: { allowPublicTraffic: false, maskRequestHost: 'localhost:${PORT}' } });
try {
  await sandbox.commands.run(`chromium --remote-debugging-port=${port} --user-data-dir=profile about:blank`, { background: true, timeoutMs: 0 });
  const version = await sandbox.commands.run(`until curl -sf 127.0.0.1:${port}/json/version; do sleep 0.5; done`, { timeoutMs: timeout });
  const { pathname } = new URL(JSON.parse(version.stdout).webSocketDebuggerUrl);

  // Without wildcard DNS, the first two headers select the sandbox.
  const proxy = process.env.E2B_SANDBOX_URL ?? `https://${sandbox.getHost(port)}`;
  const headers = { 'E2b-Sandbox-Id': sandbox.sandboxId, 'E2b-Sandbox-Port': `${port}`, 'E2b-Traffic-Access-Token': sandbox.trafficAccessToken };
  const browser = await chromium.connectOverCDP(new URL(pathname, proxy.replace(/^http/, 'ws')).href, { headers, timeout });

  await sandbox.files.write('/tmp/page.html', '<input id="n"><button onclick="this.textContent = `The answer is ${6 * n.value}`">Multiply</button>');
  const page = await browser.contexts()[0].newPage();
  page.setDefaultTimeout(timeout);
  await page.goto('file:///tmp/page.html');
  await page.getByRole('textbox').fill('7');
  await page.getByRole('button').click();
  console.log(await page.getByRole('button').textContent());
  await browser.close();
} finally {
  await sandbox.kill();
}
