import { fields, list, maxText, relative, text, type Fields } from './record';

/** What a tool call says that it changed in one file. */
export interface Edit {
  path: string;
  /** The hunks of a unified diff, or nothing if they are too large. */
  patch: string;
  /** Whether its line numbers are those of the file. */
  numbered: boolean;
  insertions: number;
  deletions: number;
}

type Change = Pick<Edit, 'path' | 'patch' | 'numbered'>;

const maxEdits = 50;

const linesOf = (content: string) => (content === '' ? [] : content.replace(/\n$/, '').split('\n'));

/** One hunk for a replaced text, with up to three unchanged lines on each side. */
function replacement(path: string, before: string, after: string): Change {
  const [old, now] = [linesOf(before), linesOf(after)];
  const shorter = Math.min(old.length, now.length);
  let [head, tail] = [0, 0];
  while (head < shorter && old[head] === now[head]) head++;
  while (head + tail < shorter && old.at(-1 - tail) === now.at(-1 - tail)) tail++;
  const end = old.length - tail;
  const lines = [
    ...old.slice(Math.max(0, head - 3), head).map((line) => ` ${line}`),
    ...old.slice(head, end).map((line) => `-${line}`),
    ...now.slice(head, now.length - tail).map((line) => `+${line}`),
    ...old.slice(end, end + 3).map((line) => ` ${line}`),
  ];
  const count = (other: string) => lines.filter((line) => !line.startsWith(other)).length;
  return { path, patch: [`@@ -1,${count('+')} +1,${count('-')} @@`, ...lines].join('\n'), numbered: false };
}

const unified = (path: string, diff: string): Change => ({ path, patch: diff.slice(`\n${diff}\n@@ `.indexOf('\n@@ ')), numbered: true });

/** Codex lists the changes of a patch by path. */
const fromCodex = (input: Fields) =>
  Object.entries(fields(input.changes)).map(([path, value]) => {
    const { type, content, unified_diff: diff, move_path: moved } = fields(value);
    if (type === 'add') return replacement(path, '', text(content));
    if (type === 'delete') return replacement(path, text(content), '');
    return unified(text(moved) ? `${path} → ${text(moved)}` : path, text(diff));
  });

/** OpenCode reports one diff for all files. */
const fromOpenCode = (output: Fields) =>
  `\n${text(fields(output.metadata).diff)}`
    .split('\nIndex: ')
    .slice(1)
    .map((section) => unified(section.split('\n', 1)[0] ?? '', section));

/** The protocol's own form may be an excerpt, without line numbers. */
const fromProtocol = (content: unknown) =>
  list(content)
    .map(fields)
    .filter(({ type }) => type === 'diff')
    .map(({ path, oldText, newText }) => replacement(text(path), text(oldText), text(newText)));

/** For a file that it writes whole, OpenCode has only the new content. */
const fromWrite = ({ filePath, content }: Fields) => (text(filePath) && text(content) ? [replacement(text(filePath), '', text(content))] : []);

/** Returns the edits of a tool call, from the most exact form that it has. */
export function editsOf(update: Fields): Edit[] {
  const input = fields(update.rawInput);
  const forms = [fromCodex(input), fromOpenCode(fields(update.rawOutput)), fromProtocol(update.content), fromWrite(input)];
  let left = maxText;
  return (forms.find((changes) => changes.length > 0) ?? []).slice(0, maxEdits).map(({ path, patch, numbered }) => {
    const fits = patch.length <= left;
    if (fits) left -= patch.length;
    const count = (sign: string) => patch.split(`\n${sign}`).length - 1;
    return { path: relative(path).slice(0, 500), patch: fits ? patch : '', numbered, insertions: count('+'), deletions: count('-') };
  });
}
