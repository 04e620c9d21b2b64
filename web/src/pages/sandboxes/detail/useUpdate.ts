import { body, master, useAction, type Master } from '../../../api';

/** Saves a change to a sandbox. A warning means that its host has not applied the change yet. */
export function useUpdate(sandboxId: string, change: () => Master['SandboxUpdateRequest'], onSaved: () => void) {
  return useAction(async () => body(master.POST('/cube/sandbox/update', { body: { sandbox_id: sandboxId, ...change() } })), {
    inline: true,
    done: ({ warnings }) => (warnings?.length ? `Saved: ${warnings.join('; ')}` : 'Saved'),
    onSuccess: onSaved,
  });
}
