import { useMemo } from 'react';
import {
  Decoration,
  Diff,
  Hunk,
  markEdits,
  parseDiff,
  tokenize,
  type HunkData,
  type HunkTokens,
  type TokenizeEnhancer,
  type TokenPath,
  type ViewType,
} from 'react-diff-view';
import 'react-diff-view/style/index.css';
import './code.css';
import { languageOf, piecesOf, useColors, type Piece } from './colors';
import type { Colors } from './kinds';

/** Marking the changed words takes quadratic time, so only small patches get it. */
const maxMarked = 20_000;

function parse(patch: string, view: ViewType): HunkData[] | undefined {
  // The parser gets only the lines of hunks, under a header of ours: paths and headers come from the sandbox.
  const lines = patch.split(/^diff --git .*\n/m).flatMap((part) => /^@@ [^]*/m.exec(part)?.[0].split('\n') ?? []);
  const text = ['diff --git a/f b/f', '--- a/f', '+++ b/f', ...lines.filter((line) => /^(@@ -\d|[ +\\-])/.test(line))].join('\n');
  try {
    return parseDiff(text, { nearbySequences: view === 'split' ? 'zip' : undefined })[0]?.hunks ?? [];
  } catch {
    return undefined;
  }
}

/** The consecutive lines that a hunk has of the old file (side 0) or the new one (side 1). */
interface Excerpt {
  side: 0 | 1;
  lines: { number: number; text: string }[];
}

const excerptsOf = (hunks: HunkData[]) =>
  hunks.flatMap(({ changes }) =>
    ([0, 1] as const).map((side): Excerpt => {
      const lines = changes
        .filter(({ type }) => type !== (side === 0 ? 'insert' : 'delete'))
        .map((line) => ({
          number: line.type === 'normal' ? (side === 0 ? line.oldLineNumber : line.newLineNumber) : line.lineNumber,
          text: line.content,
        }));
      return { side, lines };
    }),
  );

/** Replaces the tokens of each line with its colored pieces. Lines are counted as by `renumber`. */
const paint =
  (excerpts: Excerpt[], colors?: Colors): TokenizeEnhancer =>
  () => {
    const sides: [TokenPath[][], TokenPath[][]] = [[], []];
    for (const [i, { side, lines }] of excerpts.entries()) {
      let at = 0;
      for (const { text } of lines) {
        const pieces = text === '' ? [{ text }] : piecesOf(text, colors?.[i]?.subarray(at, at + text.length));
        sides[side].push(pieces.map(pathOf));
        at += text.length + 1;
      }
    }
    return sides;
  };

const pathOf = ({ text, className }: Piece): TokenPath => [...(className ? [{ type: className, className }] : []), { type: 'text', value: text }];

/** Numbers the lines of each side from 1, because the library's work grows with the highest line number. */
function renumber(hunks: HunkData[]): HunkData[] {
  let [old, now] = [0, 0];
  return hunks.map((hunk) => ({
    ...hunk,
    changes: hunk.changes.map((line) =>
      line.type === 'normal'
        ? { ...line, oldLineNumber: ++old, newLineNumber: ++now }
        : { ...line, lineNumber: line.type === 'delete' ? ++old : ++now },
    ),
  }));
}

function tokensOf(hunks: HunkData[], excerpts: Excerpt[], colors: Colors | undefined, marked: boolean): HunkTokens | undefined {
  const compact = renumber(hunks);
  const tokens = tokenize(compact, { enhancers: [paint(excerpts, colors), ...(marked ? [markEdits(compact, { type: 'line' })] : [])] });
  const result: HunkTokens = { old: [], new: [] };
  for (const [side, name] of (['old', 'new'] as const).entries()) {
    for (const [i, { number }] of excerpts.flatMap((excerpt) => (excerpt.side === side ? excerpt.lines : [])).entries()) {
      // Tokens are found by line number, so a line whose number repeats would be drawn with another's text.
      if (number - 1 in result[name]) return undefined;
      result[name][number - 1] = tokens[name][i] ?? [];
    }
  }
  return result;
}

interface PatchProps {
  /** A unified diff whose hidden characters are revealed. */
  patch: string;
  path: string;
  view: ViewType;
  /** Whether its line numbers are those of the file. */
  numbered?: boolean;
}

export function Patch({ patch, path, view, numbered = true }: PatchProps) {
  const hunks = useMemo(() => parse(patch, view), [patch, view]);
  const excerpts = useMemo(() => excerptsOf(hunks ?? []), [hunks]);
  const texts = useMemo(() => excerpts.map(({ lines }) => lines.map(({ text }) => text).join('\n')), [excerpts]);
  const colors = useColors(languageOf(path), texts);
  const marked = patch.length < maxMarked;
  const tokens = useMemo(
    () => (hunks && (marked || colors?.length) ? tokensOf(hunks, excerpts, colors, marked) : undefined),
    [hunks, excerpts, colors, marked],
  );
  if (!hunks) return <pre className="file-note">{patch}</pre>;
  return (
    <Diff className="patch" viewType={view} diffType="modify" gutterType={numbered ? 'default' : 'none'} hunks={hunks} tokens={tokens}>
      {() =>
        hunks.flatMap((hunk, i) => [
          ...(numbered || i > 0 ? [<Decoration key={`at ${i}`}>{numbered ? hunk.content : '⋯'}</Decoration>] : []),
          <Hunk key={i} hunk={hunk} />,
        ])
      }
    </Diff>
  );
}
