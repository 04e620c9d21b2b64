// The console's logic that needs no browser.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { runnerImport } from 'vite';
import { recorded } from './recorded/index.js';

const load = async (name) => (await runnerImport(fileURLToPath(new URL(`../src/lib/${name}`, import.meta.url)))).module;

const { LogBuffer } = await load('logBuffer.ts');
const { formatBytes, formatDuration, formatRelative } = await load('format.ts');
const { extend, emptyTranscript } = await load('../pages/runs/transcript.ts');

function textAfter(chunks) {
  const log = new LogBuffer();
  for (const chunk of chunks) log.append(chunk);
  return log.blocks().reduce((all, { text }) => all + text, '');
}

test('a log keeps only its end, whatever the length of its lines', () => {
  const lines = textAfter(Array.from({ length: 100_000 }, (_, number) => `line ${number}\n`)).split('\n');
  assert.deepEqual([lines.length, lines[0], lines.at(-2)], [5001, 'line 95000', 'line 99999']);

  const endless = textAfter([...Array(200).fill('x'.repeat(65_536)), 'end']);
  assert.ok(endless.length < 2 ** 20 && endless.endsWith('end'));
});

test('a log drops escape sequences, even across chunks, and keeps markup as text', () => {
  assert.equal(textAfter(['\x1b[3', '1m<b>red</b>\x1b[0m\r', '\n\x1b]0;title\x07\ta\u202eb\n\n10%\r100%']), '<b>red</b>\n\tab\n\n100%');
});

test('values change units at their boundaries', () => {
  assert.deepEqual([0, 1023, 1536, 2 ** 30].map(formatBytes), ['0 B', '1,023 B', '1.5 KiB', '1 GiB']);
  assert.deepEqual([0, 999.6, 59_990, 90_000, 3_600_000, 90_000_000].map(formatDuration), ['0 ms', '1 s', '1m', '1m 30s', '1h', '1d 1h']);
  assert.deepEqual([-500, -59_000, 60_000, -7_200_000].map(formatRelative), ['just now', '59s ago', 'in 1m', '2h ago']);
});

test('a completed command with an exit status has failed', () => {
  const entries = [{ metadata: { exit: 127 } }, { metadata: { exit: null } }, { exit_code: 1 }, { metadata: { exit: 0 } }, 'text'].map(
    (rawOutput) => ({
      kind: 'update',
      record: { update: { sessionUpdate: 'tool_call', status: 'completed', rawOutput } },
    }),
  );
  const shown = extend(emptyTranscript, entries).items.map(({ status, exit = '' }) => status + exit);
  assert.deepEqual(shown, ['failed127', 'failed', 'failed1', 'completed', 'completed']);
});

const itemsOf = (updates) =>
  extend(
    emptyTranscript,
    updates.map((update, seq) => ({ seq, kind: 'update', record: { update } })),
  ).items;

function outline({ type, steps, kind, text, status, exit = '', edits }) {
  if (type === 'plan') return `plan: ${steps.map((step) => step.status).join(' ')}`;
  return [`${kind} ${text}: ${status}${exit}`, ...edits.map(({ insertions, deletions }) => `+${insertions}-${deletions}`)].join(' ');
}

test('the records of real agents become plans, reads, edits and commands', () => {
  assert.deepEqual(itemsOf(recorded('opencode')).map(outline), [
    'plan: completed completed in_progress',
    'read cart.js: completed',
    'search total: completed',
    'edit cart.js: completed +1-1',
    'edit cart.js: failed',
    'edit notes.py: completed +2-0',
    'execute npm test: failed127',
  ]);
  assert.deepEqual(itemsOf(recorded('codex')).map(outline), [
    'plan: completed completed',
    'read cat cart.js: completed',
    'search rg total: completed',
    'read cat missing.js: failed1',
    'edit notes.py, cart.js, TODO: completed +2-0 +1-1 +0-1',
    'execute npm test: failed127',
  ]);
});

test('an edit in the form of the protocol is cut to its changed lines, and a huge one to its counts', () => {
  const edit = (oldText, newText) =>
    itemsOf([{ sessionUpdate: 'tool_call', kind: 'edit', content: [{ type: 'diff', path: 'f', oldText, newText }] }])[0].edits[0];
  const lines = (text) => [...text].join('\n');
  assert.equal(edit(lines('abcdXefgh'), lines('abcdYZefgh')).patch, '@@ -1,7 +1,8 @@\n b\n c\n d\n-X\n+Y\n+Z\n e\n f\n g');
  assert.equal(edit(lines('aa'), lines('aaa')).patch, '@@ -1,2 +1,3 @@\n a\n a\n+a');
  assert.deepEqual(edit(null, 'x\n'.repeat(100_000)), { path: 'f', patch: '', numbered: false, insertions: 100_000, deletions: 0 });
  assert.equal(edit(7, { text: [] }).insertions, 0);
});
