import type { Query } from '@tanstack/react-query';
import { backoff, sleep } from '../lib/sleep';
import { body, master } from './client';
import { hasStatus } from './errors';
import { eventKindsOf, following, queryClient } from './query';

/** Reloads the queries that show these kinds of objects, or all that events cover. */
async function refresh(kinds?: string[]) {
  const filter = { predicate: (query: Query) => eventKindsOf(query.queryKey).some((kind) => kinds?.includes(kind) ?? true) };
  // A request in flight may predate the event, so another follows it.
  if (queryClient.isFetching(filter) > 0) await queryClient.refetchQueries({ ...filter, fetchStatus: 'fetching' }, { cancelRefetch: false });
  await queryClient.invalidateQueries(filter, { cancelRefetch: false });
}

const limit = 200;

async function follow(signal: AbortSignal) {
  let after: string | undefined;
  for (let failures = 0; !signal.aborted;) {
    try {
      const query: { after?: string; wait?: number; limit: number } = after ? { after, wait: 25, limit } : { limit: 1 };
      const page = await body(master.GET('/cube/events', { params: { query }, signal }));
      const kinds = after ? page.data?.map((event) => event.type.replace(/\..*/, '')) : undefined;
      if (!after) following.set(!page.warnings?.length); // during an upgrade, some changes have no event
      after = kinds?.length === limit ? undefined : page.cursor; // skips a backlog
      failures = 0;
      await refresh(kinds);
      await sleep(1000, signal); // a busy cluster reloads a page at most this often
    } catch (error) {
      following.set(false);
      if (hasStatus(error, 403)) return;
      after = undefined;
      await sleep(backoff(failures++), signal);
    }
  }
}

/** Keeps queries current until the returned function is called. A hidden tab holds none of the browser's few connections. */
export function followEvents(): () => void {
  let current: AbortController | undefined;
  const restart = () => {
    current?.abort();
    current = new AbortController();
    if (!document.hidden) void follow(current.signal);
  };
  restart();
  document.addEventListener('visibilitychange', restart);
  return () => {
    document.removeEventListener('visibilitychange', restart);
    current?.abort();
    following.set(false);
  };
}
