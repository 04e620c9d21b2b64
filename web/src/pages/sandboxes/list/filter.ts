import { useSearchParams } from 'wouter';
import { body, master } from '../../../api';
import { useDebounced } from '../../../lib/hooks';

export const states = [
  ['', 'All active'],
  ['RUNNING', 'Running'],
  ['PAUSED', 'Paused'],
  ['ALLOCATING,STARTING', 'Starting'],
  ['TERMINATING,TERMINATED', 'Ended'],
] as const;

/** The list's filter, read from the address bar, as the API's parameters. */
export function useFilter() {
  const [params] = useSearchParams();
  const get = (name: string) => params.get(name)?.trim() || undefined;
  return {
    q: useDebounced(get('q')),
    state: get('state'),
    template_id: get('template'),
    host_id: get('host'),
    label: get('label'),
    tenant: get('tenant'),
  };
}

export type Filter = ReturnType<typeof useFilter>;

export function listSandboxes(filter: Filter, page: { limit: number; cursor?: string; count?: boolean }, signal?: AbortSignal) {
  return body(master.GET('/cube/sandbox/list', { params: { query: { ...filter, ...page } }, signal }));
}

/** The IDs on all pages. A bulk action takes these, so it never touches a sandbox that was created after they were counted. */
export async function matchingIds(filter: Filter): Promise<Set<string>> {
  const ids = new Set<string>();
  let cursor: string | undefined;
  do {
    const page = await listSandboxes(filter, { limit: 1000, cursor });
    for (const sandbox of page.data) ids.add(sandbox.sandbox_id);
    cursor = page.next;
  } while (cursor);
  return ids;
}
