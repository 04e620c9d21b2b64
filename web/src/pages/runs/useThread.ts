import { useEffect, useRef, useState } from 'react';
import { ApiError, apiFetch, hasStatus, queryClient, type Fault } from '../../api';
import { useVisible } from '../../lib/hooks';
import { backoff, sleep } from '../../lib/sleep';
import { runKey, runUrl, type Entry, type Run, type RunPath } from './api';
import { readLines } from './lines';
import { emptyTranscript, extend } from './transcript';

interface Batch {
  entries: Entry[];
  /** Sent whenever the stream has caught up and the run has changed. */
  run?: Run;
  ended?: boolean;
}

/** Yields the server-sent events of a thread, in batches. */
async function* follow(path: RunPath, after: number, signal: AbortSignal): AsyncGenerator<Batch> {
  let event = '';
  for await (const lines of readLines(await apiFetch(`${runUrl(path)}/thread/events`, { params: { after }, signal }))) {
    const batch: Batch = { entries: [] };
    for (const line of lines) {
      if (line.startsWith('event: ')) event = line.slice('event: '.length);
      if (!line.startsWith('data: ')) continue;
      const data: unknown = JSON.parse(line.slice('data: '.length));
      if (event === 'entry') batch.entries.push(data as Entry);
      if (event === 'run') batch.run = data as Run;
      if (event === 'end') batch.ended = true;
      if (event === 'error') throw new ApiError(500, (data as { error: Fault }).error);
    }
    yield batch;
  }
}

/** Follows a run's thread, and keeps the run's query current. After any interruption it continues behind the last entry. */
export function useThread({ tenant, run }: RunPath) {
  const [transcript, setTranscript] = useState(emptyTranscript);
  const [loaded, setLoaded] = useState(false);
  const [error, setError] = useState<unknown>();
  const after = useRef(0);
  const visible = useVisible();

  useEffect(() => {
    if (!visible) return;
    const path = { tenant, run };
    const stop = new AbortController();
    const { signal } = stop;
    void (async () => {
      for (let attempt = 0; !signal.aborted; attempt++) {
        try {
          for await (const batch of follow(path, after.current, signal)) {
            if (signal.aborted) return;
            after.current = batch.entries.at(-1)?.seq ?? after.current;
            if (batch.entries.length > 0) setTranscript((current) => extend(current, batch.entries));
            if (batch.run) {
              await queryClient.cancelQueries({ queryKey: runKey(path) }); // its response may be older
              queryClient.setQueryData(runKey(path), batch.run);
              setLoaded(true);
            }
            setError(undefined);
            attempt = 0;
            if (batch.ended) return;
          }
        } catch (failure) {
          // The shell reports an unreachable server, and a cut stream is opened again.
          if (failure instanceof ApiError && !hasStatus(failure, 0)) setError(failure);
          if (hasStatus(failure, 403, 404)) return;
        }
        await sleep(backoff(attempt), signal);
      }
    })();
    return () => stop.abort();
  }, [tenant, run, visible]);

  return { transcript, loaded, error };
}

export type FollowedThread = ReturnType<typeof useThread>;
