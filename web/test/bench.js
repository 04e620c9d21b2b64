// The browser's side of bench/console, which starts the server. It prints one measurement as JSON.
import { readFileSync } from 'node:fs';
import { chromium } from 'playwright-core';
import { patience, run, until } from './support/paddock.js';

const link = process.env.LOGIN_LINK;
const { origin } = new URL(link);
const executablePath = process.env.CHROMIUM ?? (await run('sh', ['-c', 'command -v chromium'])).trim();
const browser = await chromium.launch({ executablePath, args: ['--disable-gpu', '--disable-quic'], timeout: patience });
const page = await browser.newPage({ baseURL: origin, viewport: { width: 1280, height: 800 } });
page.setDefaultTimeout(patience);
const devtools = await page.context().newCDPSession(page);

async function logIn() {
  await page.goto(link);
  await page.getByRole('heading', { name: 'Overview', level: 1 }).waitFor();
}

async function firstLoad(encoding) {
  const total = { bytes: 0, requests: 0 };
  await devtools.send('Network.enable');
  await page.setExtraHTTPHeaders({ 'Accept-Encoding': encoding });
  devtools.on('Network.loadingFinished', ({ encodedDataLength }) => {
    total.bytes += encodedDataLength;
    total.requests++;
  });
  await logIn();
  await until('a second without a response', async () => {
    const before = total.requests;
    await page.waitForTimeout(1000);
    return total.requests === before;
  });
  return total;
}

async function list(rounds, id) {
  await logIn();
  await page.addInitScript(() => {
    window.rowsPainted = new Promise((resolve) => {
      new MutationObserver((_, observer) => {
        if (!document.querySelector('tbody tr a[href*="/sandboxes/"]')) return;
        observer.disconnect();
        requestAnimationFrame(() => setTimeout(() => resolve(performance.now())));
      }).observe(document, { childList: true, subtree: true });
    });
  });
  const load = async (path) => {
    await page.goto(path, { waitUntil: 'commit' });
    await page.locator('tbody tr a').first().waitFor();
    return Math.round((await page.evaluate(() => window.rowsPainted)) * 1e6);
  };
  const took = { list: [], search: [] };
  for (let round = 0; round < 3; round++) await load('/ui/sandboxes'); // fills the caches
  for (let round = 0; round < Number(rounds); round++) {
    took.list.push(await load('/ui/sandboxes'));
    took.search.push(await load(`/ui/sandboxes?q=${id}`));
    if ((await page.locator('tbody tr').count()) !== 1) throw new Error('the search did not find exactly one sandbox');
  }
  return took;
}

/** The private memory of the largest renderer process, and the JavaScript heap, after a garbage collection. */
async function memory() {
  await devtools.send('HeapProfiler.collectGarbage');
  const { processInfo } = await (await browser.newBrowserCDPSession()).send('SystemInfo.getProcessInfo');
  const sizes = processInfo
    .filter(({ type }) => type === 'renderer')
    .map(({ id }) => 1024 * Number(/RssAnon:\s*(\d+)/.exec(readFileSync(`/proc/${id}/status`, 'utf8'))[1]));
  return { resident: Math.max(...sizes), heap: (await devtools.send('Runtime.getHeapUsage')).usedSize };
}

async function logs(id) {
  await logIn();
  await page.addInitScript(() => {
    // The network log of DevTools would keep the response in the tab's memory, so count it here.
    const { read } = ReadableStreamDefaultReader.prototype;
    window.received = 0;
    ReadableStreamDefaultReader.prototype.read = async function () {
      const chunk = await read.call(this);
      window.received += chunk.value?.length ?? 0;
      return chunk;
    };
  });
  await page.goto(`/ui/sandboxes/${id}/logs`);
  const samples = [];
  for (const [half, text] of ['ready', 'end of half 1', 'end of half 2'].entries()) {
    const start = await fetch(`${origin}/cube/sandbox/files?sandbox_id=${id}&path=/tmp/${half}`, {
      method: 'PUT',
      headers: { 'X-API-KEY': process.env.API_KEY },
    });
    if (!start.ok) throw new Error(await start.text());
    await page.waitForFunction((text) => document.querySelector('[role=log]')?.lastElementChild?.textContent.includes(text), text, {
      polling: 500,
      timeout: 5 * patience,
    });
    samples.push({ ...(await memory()), received: await page.evaluate(() => window.received) });
  }
  return samples;
}

try {
  const [name, ...args] = process.argv.slice(2);
  console.log(JSON.stringify(await { firstLoad, list, logs }[name](...args)));
} finally {
  await browser.close();
}
