import { onlineManager, QueryClient, useMutation, type QueryKey } from '@tanstack/react-query';
import { toast, toastError } from '../components/Toast';
import { createStore } from '../lib/store';
import { hasStatus } from './errors';
import { connected } from './http';

// Queries pause while the server is unreachable, and refetch when it is back.
onlineManager.setEventListener((setOnline) => connected.subscribe(() => setOnline(connected.get())));

/** The kinds of events that reload a query, by the first part of its key. */
const eventKinds: Record<string, string[] | undefined> = {
  sandbox: ['sandbox'],
  sandboxes: ['sandbox'],
  'host-sandboxes': ['sandbox'],
  host: ['host', 'sandbox'],
  hosts: ['host', 'sandbox'],
  template: ['template', 'job'],
  templates: ['template', 'job'],
  'first-template': ['template', 'job'],
  runs: ['run'],
  'overview-runs': ['run'],
};

export const eventKindsOf = (key: QueryKey) => eventKinds[key[0] as string] ?? [];

/** Whether events arrive. The queries that they reload then poll only for what has no event, such as a host's load. */
export const following = createStore(false);

/** Every query polls while its page is visible, unless it sets refetchInterval to false. */
export const queryClient = new QueryClient({
  defaultOptions: {
    queries: {
      refetchInterval: ({ queryKey }) => (following.get() && eventKindsOf(queryKey).length > 0 ? 15_000 : 5000),
      gcTime: 60_000,
      retry: (_, error) => hasStatus(error, 0),
      retryDelay: 250,
    },
    // A change fails at once. Queued, it would take effect when the user no longer expects it.
    mutations: { networkMode: 'always' },
  },
});

interface ActionOptions<Result, Input> {
  /** The toast to show on success. */
  done?: string | ((result: Result, input: Input) => string);
  /** The caller shows `error` itself, as a form does. Otherwise a toast shows it. */
  inline?: boolean;
  onSuccess?: (result: Result, input: Input) => void;
}

/** A change that reports its outcome and then refreshes what is on the screen. */
export function useAction<Result, Input = void>(
  run: (input: Input) => Promise<Result>,
  { done, inline, onSuccess }: ActionOptions<Result, Input> = {},
) {
  return useMutation({
    mutationFn: (input: Input) => run(input),
    gcTime: 0, // inputs and results can be secrets
    onSuccess: (result, input) => {
      if (done) toast(typeof done === 'string' ? done : done(result, input));
      onSuccess?.(result, input);
    },
    onError: inline ? undefined : (error) => toastError(error),
    onSettled: () => void queryClient.invalidateQueries(),
  });
}
