import { onlineManager, QueryClient, useMutation } from '@tanstack/react-query';
import { toast, toastError } from '../components/Toast';
import { hasStatus } from './errors';
import { connected } from './http';

// Queries pause while the server is unreachable, and refetch when it is back.
onlineManager.setEventListener((setOnline) => connected.subscribe(() => setOnline(connected.get())));

/** Every query polls while its page is visible, unless it sets refetchInterval to false. */
export const queryClient = new QueryClient({
  defaultOptions: {
    queries: { refetchInterval: 2000, gcTime: 60_000, retry: (_, error) => hasStatus(error, 0), retryDelay: 250 },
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
