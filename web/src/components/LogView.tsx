import { useEffect, useEffectEvent, useLayoutEffect, useRef, useState } from 'react';
import { ApiError } from '../api/errors';
import { useVisible } from '../lib/hooks';
import { LogBuffer, type LogBlock } from '../lib/logBuffer';
import { backoff, sleep } from '../lib/sleep';
import { Button } from './Button';
import { ErrorBox } from './States';

/** Reads a log from its beginning or tail, and resolves when the log has ended. */
export type LogSource = (append: (text: string) => void, signal: AbortSignal) => Promise<void>;

/** Passes a response's body to `append` as it arrives. */
export async function readText(response: Response, append: (text: string) => void) {
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  for (let chunk = await reader?.read(); chunk && !chunk.done; chunk = await reader?.read()) append(chunk.value);
}

interface Log {
  blocks: LogBlock[];
  state: 'live' | 'reconnecting' | 'ended';
  error?: unknown;
}

async function follow(source: LogSource, signal: AbortSignal, update: (change: Partial<Log>) => void) {
  for (let attempt = 0; !signal.aborted; attempt++) {
    const buffer = new LogBuffer();
    let timer: number | undefined;
    const flush = () => {
      timer = undefined;
      update({ blocks: buffer.blocks(), state: 'live' });
    };
    try {
      await source((text) => {
        attempt = 0;
        buffer.append(text);
        timer ??= setTimeout(flush, 100);
      }, signal);
      return update({ blocks: buffer.blocks(), state: 'ended' });
    } catch (error) {
      if (timer !== undefined) flush();
      if (error instanceof ApiError && error.status >= 400 && error.status < 500) return update({ state: 'ended', error });
      update({ state: 'reconnecting' });
    } finally {
      clearTimeout(timer);
    }
    await sleep(backoff(attempt), signal);
    update({ state: 'live' });
  }
}

/**
 * Follows a log as plain text, and keeps only its end. It calls the source again, and replaces the text,
 * after a broken connection and when the tab becomes visible. Change its React key to show another log.
 */
export function LogView({
  label,
  source,
  empty = 'No output yet.',
  height,
}: {
  label: string;
  source: LogSource;
  empty?: string;
  height?: number | string;
}) {
  const [log, setLog] = useState<Log>({ blocks: [], state: 'live' });
  const [retries, setRetries] = useState(0);
  const [following, setFollowing] = useState(true);
  const view = useRef<HTMLDivElement>(null);
  const visible = useVisible();

  const read = useEffectEvent<LogSource>((append, signal) => source(append, signal));
  useEffect(() => {
    if (!visible) return;
    const controller = new AbortController();
    const update = (change: Partial<Log>) => controller.signal.aborted || setLog((before) => ({ ...before, ...change }));
    update({ state: 'live', error: undefined });
    void follow((append, signal) => read(append, signal), controller.signal, update);
    return () => controller.abort();
  }, [visible, retries]);

  useLayoutEffect(() => {
    if (following) view.current?.scrollTo({ top: view.current.scrollHeight });
  }, [log.blocks, following]);

  return (
    <div className="stack">
      {log.error != null && <ErrorBox error={log.error} onRetry={() => setRetries(retries + 1)} />}
      <div className="log">
        <div
          ref={view}
          role="log"
          aria-live="off"
          aria-label={label}
          tabIndex={0}
          style={{ maxHeight: height }}
          onScroll={({ currentTarget: box }) => setFollowing(box.scrollHeight - box.scrollTop - box.clientHeight < 24)}
        >
          {log.blocks.length === 0 && <p className="muted">{empty}</p>}
          {log.blocks.map(({ id, text }) => (
            <pre key={id}>{text}</pre>
          ))}
        </div>
        <div className="log-footer">
          <span className="muted">
            {{ live: 'Following', reconnecting: 'Reconnecting…', ended: 'End of log' }[log.state]}
            {(log.blocks[0]?.id ?? 0) > 0 && ' · older lines are not shown'}
          </span>
          {!following && (
            <Button small variant="ghost" onClick={() => setFollowing(true)}>
              Jump to the end
            </Button>
          )}
        </div>
      </div>
    </div>
  );
}
