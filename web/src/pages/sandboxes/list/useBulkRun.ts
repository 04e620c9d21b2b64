import { useEffect, useRef, useState } from 'react';
import { hasStatus, queryClient } from '../../../api';

// Browsers open six connections to a server, and the page still needs some.
const concurrency = 4;

export interface BulkProgress {
  total: number;
  succeeded: string[];
  failed: { id: string; error: unknown }[];
  running: boolean;
}

/** Runs an operation on many IDs. It starts no more after `stop`, on unmount, or once the server or the session is gone. */
export function useBulkRun() {
  const [progress, setProgress] = useState<BulkProgress>();
  const stopped = useRef(false);
  const stop = () => {
    stopped.current = true;
  };
  useEffect(() => stop, []);

  async function start(ids: string[], operation: (id: string) => Promise<unknown>): Promise<BulkProgress> {
    stopped.current = false;
    const outcome: BulkProgress = { total: ids.length, succeeded: [], failed: [], running: true };
    const queue = ids.values();
    const work = async () => {
      for (const id of queue) {
        if (stopped.current) return;
        try {
          await operation(id);
          outcome.succeeded.push(id);
        } catch (error) {
          outcome.failed.push({ id, error });
          if (hasStatus(error, 0, 401)) stop();
        }
        setProgress({ ...outcome });
      }
    };
    setProgress({ ...outcome });
    await Promise.all(Array.from({ length: concurrency }, work));
    outcome.running = false;
    setProgress({ ...outcome });
    void queryClient.invalidateQueries();
    return outcome;
  }

  return { progress, start, stop };
}
