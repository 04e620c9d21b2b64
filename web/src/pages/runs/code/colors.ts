import { useEffect, useState } from 'react';
import { markers } from '../../../lib/reveal';
import { kinds, type ColorRequest, type Colors } from './kinds';

/** Each color is an element, so text stays plain beyond this many characters in one block, or on the page. */
const [maxColored, maxColoredOnPage] = [100_000, 500_000];
let coloredOnPage = 0;

/** A grammar's regular expressions can take minutes on unusual input, so they run in a worker that is ended after this time. */
const timeoutMs = 10_000;

let worker: Promise<Worker> | undefined;
let queue: Promise<unknown> = Promise.resolve();

const nextMessage = <T>(from: Worker) =>
  new Promise<T>((resolve, reject) => {
    from.onmessage = ({ data }: MessageEvent<T>) => resolve(data);
    from.onerror = () => reject(new Error('the worker failed'));
  });

async function start() {
  const started = new Worker(new URL('./colors.worker.ts', import.meta.url));
  await nextMessage(started);
  return started;
}

/** Returns no colors after any failure. The next request then starts a new worker. */
async function color(request: ColorRequest): Promise<Colors> {
  let running: Worker | undefined;
  let timer: number | undefined;
  try {
    running = await (worker ??= start());
    running.postMessage(request);
    const late = new Promise<never>((_, reject) => (timer = setTimeout(reject, timeoutMs)));
    return await Promise.race([nextMessage<Colors>(running), late]);
  } catch {
    running?.terminate();
    worker = undefined;
    return [];
  } finally {
    clearTimeout(timer);
  }
}

/** Returns the syntax colors of revealed texts, once they are known. `texts` must keep its identity between renders. */
export function useColors(language: string, texts: string[]): Colors | undefined {
  const [result, setResult] = useState<{ texts: string[]; colors: Colors }>();
  useEffect(() => {
    const size = texts.reduce((sum, text) => sum + text.length, 0);
    if (language === '' || size === 0 || size > maxColored || coloredOnPage + size > maxColoredOnPage) return;
    coloredOnPage += size;
    let wanted = true;
    // A grammar would take a marker for an operator or a tag.
    const masked = texts.map((text) => text.replace(markers, (marker) => '_'.repeat(marker.length)));
    queue = queue.then(async () => {
      const colors = wanted ? await color({ language, texts: masked }) : [];
      if (wanted) setResult({ texts, colors });
    });
    return () => {
      wanted = false;
      coloredOnPage -= size;
    };
  }, [language, texts]);
  return result?.texts === texts ? result.colors : undefined;
}

/** The extension of a file, or a name such as "makefile". */
export const languageOf = (path: string) => /[^./]*$/.exec(path.slice(-20))?.[0].toLowerCase() ?? '';

export interface Piece {
  text: string;
  className?: string;
}

/** Only the first markers of a text are highlighted, to bound its elements. */
const maxMarkers = 100;

/** Cuts a revealed text into pieces of one color. The pieces come from the text itself, so a grammar cannot change what is shown. */
export function piecesOf(text: string, syntax?: Uint8Array): Piece[] {
  const colors = syntax?.slice() ?? new Uint8Array(text.length);
  for (const { index, 0: marker } of [...text.matchAll(markers)].slice(0, maxMarkers))
    colors.fill(kinds.indexOf('hidden'), index, index + marker.length);
  const pieces: Piece[] = [];
  for (let start = 0, end = 1; end <= text.length; end++) {
    if (end < text.length && colors[end] === colors[start]) continue;
    const kind = colors[start] ?? 0;
    pieces.push({ text: text.slice(start, end), className: kind === 0 ? undefined : `syntax-${kinds[kind]}` });
    start = end;
  }
  return pieces;
}
