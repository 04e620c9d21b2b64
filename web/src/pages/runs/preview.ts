import { ApiError, master, type Master } from '../../api';
import type { Diff, FileDiff } from './api';
import { readLines } from './lines';

const maxBytes = 1 << 20;
const maxFiles = 200;

// A copy of the index and a separate object directory leave the checkout as the agent has it.
const script = `set -e
t=$(mktemp -d); trap 'rm -rf "$t"' EXIT
mkdir "$t/objects"; cp -p .git/index "$t/index"
export GIT_INDEX_FILE="$t/index" GIT_OBJECT_DIRECTORY="$t/objects" GIT_ALTERNATE_OBJECT_DIRECTORIES="$PWD/.git/objects"
git cat-file -e "$1"
git add --intent-to-add --ignore-errors . 2>/dev/null || true
git -c core.quotePath=false diff --no-renames --no-ext-diff --no-textconv --no-color --src-prefix=a/ --dst-prefix=b/ "$1" -- | head -c ${maxBytes}`;

/** Compares a live run's checkout with its base commit. Like `paddock run shell`, it runs git in the sandbox as the agent's user. */
export async function previewDiff(sandbox: string, base: string): Promise<Diff> {
  const request = {
    sandbox_id: sandbox,
    command: ['sh', '-c', script, 'sh', base],
    cwd: '/workspace/repo',
    user: '1000:1000',
    envs: { HOME: '/nonexistent' },
    timeout_ms: 20_000,
  };
  const { response } = await master.POST('/cube/sandbox/exec', { body: request, parseAs: 'stream' });
  let [stdout, stderr] = ['', ''];
  for await (const lines of readLines(response)) {
    for (const line of lines.filter(Boolean)) {
      const event = JSON.parse(line) as Master['ExecEvent'];
      stdout += atob(event.stdout ?? '');
      stderr = (stderr + atob(event.stderr ?? '')).slice(-500);
      if (event.error) throw new ApiError(500, event.error);
      if (event.exit && event.exit.code !== 0)
        throw new Error(`git could not read the checkout: ${decode(stderr) || `exit status ${event.exit.code}`}`);
      if (event.exit || stdout.length >= maxBytes) return summarize(decode(stdout), stdout.length >= maxBytes);
    }
  }
  throw new Error('The sandbox’s response was interrupted');
}

const decode = (bytes: string) => new TextDecoder().decode(Uint8Array.from(bytes, (byte) => byte.charCodeAt(0)));

function summarize(patch: string, cut: boolean): Diff {
  const files: (FileDiff & { patch: string })[] = [];
  let header = '';
  let inHunk = false;
  for (const line of patch.split('\n').slice(0, -1)) {
    if (line.startsWith('diff --git ')) {
      // Without renames, the header has one path twice. A file that changes its type has two headers.
      const paths = line.slice('diff --git '.length);
      if (line !== header)
        files.push({ path: paths.slice((paths.length + 1) / 2).replace(/^("?)b\//, '$1'), insertions: 0, deletions: 0, binary: false, patch: '' });
      [header, inHunk] = [line, false];
    }
    const file = files.at(-1);
    if (!file) continue;
    file.patch += `${line}\n`;
    file.binary ||= line.startsWith('Binary files ');
    if (inHunk && line.startsWith('+')) file.insertions++;
    if (inHunk && line.startsWith('-')) file.deletions++;
    inHunk ||= line.startsWith('@@');
  }
  const sum = (count: 'insertions' | 'deletions') => files.reduce((total, file) => total + file[count], 0);
  const warning = cut ? 'The preview stops after 1 MiB, so it lacks some changes.' : undefined;
  return { filesChanged: files.length, insertions: sum('insertions'), deletions: sum('deletions'), files: files.slice(0, maxFiles), warning };
}
