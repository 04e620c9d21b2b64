// Reading a run's work, and publishing it.
import assert from 'node:assert/strict';
import { cli, env, run, spec, unique } from './harness.js';
import { recorded } from './recorded/index.js';
import { agent, button, repository, status } from './support/runs.js';

const replay = (update) => `update ${JSON.stringify(update)}`;
const say = (text) => replay({ sessionUpdate: 'agent_message_chunk', messageId: unique('message'), content: { type: 'text', text } });
const write = (path, text) => `run mkdir -p "$(dirname '${path}')"; echo ${Buffer.from(text).toString('base64')} | base64 -d >'${path}'`;

const start = async (steps, flags, cwd) =>
  (await cli('run', '--detach', '--agent', agent, '--template', env.template, ...flags, { cwd, input: steps.join('\n') })).trim();

const report = `## Summary

1. Read \`cart.js\`
2. Changed **one** line
   - see [the guide](https://docs.example.test/cart) and [this file](/workspace/repo/cart.js)

| File | Lines |
|---|--:|
| cart.js | 2 |

\`\`\`js
const ok = 'yes'; /* \u202e } */
\`\`\`

![chart](https://images.example.test/a.png) <img src="/ui/icon.svg"> [https://good.example.test](https://p\u0430y.example.test)
[a](javascript:alert(1)) [b](https://good.example.test@bad.example.test) [c](mailto:x@example.test) end&#x200B;of text

[hidden]: https://unused.example.test
`;

spec('a thread has safe Markdown, plans and edits, and code has colors', async ({ page, open, check, t }) => {
  const name = unique('100%_shop');
  const { cwd } = await repository(t, name);
  const title = unique('Count-quantities');
  const id = await start(
    [
      `${title} \u202e`,
      write('cart\u200b.py', 'def total():\n    return "none"  # \u2066 yet\n'),
      'run python3 -c "print(\'x = [1, 2]; \' * 10000)" >huge.py',
      say(`${'>'.repeat(200)} deep`),
      ...recorded('codex').map(replay),
      say(report),
    ],
    ['--check', "printf '\\033[31m2 tests failed\\033[0m <b>'; exit 3"],
    cwd,
  );
  await open(`/runs/${id}`);
  await status(page, 'Completed');
  const thread = page.getByRole('log');
  const changes = page.getByRole('region', { name: 'Changed files' });
  await page.getByRole('heading', { name: `${title} <U+202E>` }).waitFor();

  const message = thread.locator('.agent').last();
  await message.getByRole('heading', { name: 'Summary' }).waitFor();
  await message.getByRole('cell', { name: 'cart.js' }).waitFor();
  await message.locator('ol ul li').getByText('the guide').waitFor();
  await message.locator('pre .syntax-keyword').getByText('const').waitFor();
  assert.deepEqual(await message.locator('.syntax-hidden').allTextContents(), ['<U+202E>', '<U+200B>']);
  assert.deepEqual(
    await thread.locator('a').evaluateAll((links) => links.map((link) => (link.href === link.textContent ? link.href : 'disguised'))),
    ['https://docs.example.test/cart', 'https://images.example.test/a.png', 'https://xn--py-7kc.example.test/', 'https://unused.example.test/'],
  );
  assert.equal(await thread.locator('img').count(), 0);
  await thread.locator('.agent').getByText('> deep').waitFor();

  await thread.locator('.plan').getByText('2 of 2 done').waitFor();
  await thread.locator('.tool', { hasText: 'npm test' }).getByText('Failed: exit 127').waitFor();
  await thread.locator('.tool.edits .diff-code-insert', { hasText: 'item.quantity' }).locator('.syntax-keyword').waitFor();
  const read = thread.locator('.tool:not(.edits)', { hasText: 'cat cart.js' });
  await read.getByText('Read', { exact: true }).click();
  await read.locator('.syntax-comment').getByText('Prices are in cents').waitFor();

  const small = changes.locator('.file', { hasText: 'cart<U+200B>.py' });
  await small.locator('.syntax-string').getByText('"none"').waitFor();
  await small.locator('.syntax-hidden').getByText('<U+2066>').waitFor();
  assert.equal(await changes.locator('.file', { hasText: 'huge.py' }).locator('.diff-code-insert:not(:has(span))').count(), 1);
  assert.doesNotMatch(await page.locator('body').textContent(), /[\u200b\u202e\u2066]/);

  await page.locator('.check', { hasText: 'Check failed' }).getByText('exit 3 ·').waitFor();
  assert.equal(await page.getByRole('region', { name: 'Output of the check' }).textContent(), '2 tests failed <b>');
  assert.equal(await button(page, 'Publish').count(), 0); // an upload has no forge
  await check('run-review');

  await open('/runs');
  const row = page.getByRole('row').filter({ hasText: title });
  for (const text of [name, 'Check failed', '+3 −0', /^\d+(m| s)/]) await row.getByText(text).first().waitFor();
  await page.getByLabel('Search runs').fill(`${title} %%`);
  await page.getByText('No such runs').waitFor();
  await page.getByLabel('Search runs').fill(`${name.toUpperCase()} count`);
  await row.waitFor();
  assert.equal(await page.locator('tbody tr').count(), 1);
});

const cart = `// Prices are in cents.
export const freeShipping = 5000;

export function shipping(items) {
  return total(items) >= freeShipping ? 0 : 490;
}

export function total(items) {
  return items.reduce((sum, item) => sum + item.price, 0);
}
`;

/** Its page is the README's screenshot. */
const fixCart = [
  'Count quantities in the cart',
  "run sed -i 's/item.price/item.price * item.quantity/' cart.js",
  write('cart.test.js', "import { total } from './cart.js';\n\nconsole.assert(total([{ price: 250, quantity: 3 }]) === 750);\n"),
  ...recorded('opencode')
    .filter((update) => update.status === 'completed' && update.locations[0]?.path.endsWith('cart.js'))
    .map(replay),
  say('### Summary\n\n- `total` now multiplies each price by its **quantity**.\n- `cart.test.js` covers three of one item.'),
];

spec('a run is published, and a change to CI needs a confirmation', async ({ page, open, check, t }) => {
  const { url, dir, token } = env.forge;
  const credential = unique('forge');
  const addCredential = (...flags) =>
    cli('credential', 'add', credential, '--host', new URL(url).host, ...flags, '--password-stdin', { input: token });
  await addCredential();
  t.after(() => cli('credential', 'delete', credential));
  const pushed = (id, path) => run('git', ['--git-dir', dir, 'show', `paddock/${id.slice(-8)}:${path}`]);
  const panel = page.getByRole('region', { name: 'Pull request' });

  const first = await start(['Run the tests in CI', write('.github/workflows/test.yml', 'on: push\n'), write('cart.js', cart)], ['--repo', url]);
  await open(`/runs/${first}`);
  await button(panel, 'Publish').click();
  await panel.getByRole('alert').getByText('push_not_allowed', { exact: true }).waitFor();
  await addCredential('--forge', 'github', '--allow-push');
  await button(panel, 'Publish').click();
  await panel.getByRole('alert').getByText('ci_change_not_allowed', { exact: true }).waitFor();
  await button(panel, 'Allow CI changes').click();
  await page.getByRole('dialog').getByText('.github/workflows/test.yml').waitFor();
  await check('run-ci-change');
  await assert.rejects(pushed(first, 'README.md'));
  await button(page.getByRole('dialog'), 'Publish with CI changes').click();
  const link = panel.getByRole('link', { name: /^Pull request #\d+/ });
  assert.match(await link.getAttribute('href'), /\/acme\/site\/pull\/\d+$/);
  assert.equal(await pushed(first, '.github/workflows/test.yml'), 'on: push\n');

  // The next run starts from a branch that has the cart, and changes no CI file.
  await run('git', ['--git-dir', dir, 'branch', '--force', 'shop', `paddock/${first.slice(-8)}`]);
  await open('/runs/new');
  await page.getByLabel('Branch').fill('shop');
  await page.getByLabel('Task').fill(fixCart.join('\n'));
  await page.getByLabel('Repository', { exact: true }).fill(url);
  await page.getByLabel('Agent', { exact: true }).selectOption(agent);
  await page.getByLabel('Template').fill(env.template);
  await page.getByLabel('Check command').fill('grep -q quantity cart.js');
  await page.getByLabel('Open a draft pull request').check();
  await page.getByLabel('Name of the pull request’s branch').fill(`cart/${credential}`);
  await button(page, 'Start run').click();
  await panel.getByText('opens when the run completes').waitFor();
  await status(page, 'Waiting');
  await button(page, 'Finish and save').click();
  await link.waitFor();
  await page.getByText('Check passed').waitFor();
  const second = page.url().split('/').at(-1);
  assert.match(await run('git', ['--git-dir', dir, 'show', `cart/${credential}:cart.js`]), /item.quantity/);
  await page.locator('.file', { hasText: 'cart.test.js' }).locator('.syntax-keyword').first().waitFor();
  await check('run-published');

  await open('/runs');
  await page
    .getByRole('row')
    .filter({ hasText: second.slice(-8) })
    .getByRole('link', { name: /^Pull request/ })
    .waitFor();
  await check('runs');
});
