import { useAction } from '../../api';
import { confirmAction } from '../../components';
import { deleteSandbox, pauseSandbox, resumeSandbox } from './sandbox';

/** Pause, resume and delete for one sandbox. `onDeleted` runs after a delete. */
export function useSandboxActions(id: string, onDeleted: () => void) {
  const pause = useAction(() => pauseSandbox(id), { done: 'Sandbox paused' });
  const resume = useAction(() => resumeSandbox(id), { done: 'Sandbox resumed' });
  const remove = useAction(() => deleteSandbox(id), { done: 'Sandbox deleted' });
  const confirmDelete = async () => {
    const body = (
      <p>
        The processes and files of <code>{id}</code> will be lost. Its snapshots and volumes remain.
      </p>
    );
    // A callback of mutate is dropped if the user has left the page meanwhile.
    if (await confirmAction({ title: 'Delete this sandbox?', action: 'Delete', body })) remove.mutate(undefined, { onSuccess: onDeleted });
  };
  return {
    pause: { busy: pause.isPending, onClick: () => pause.mutate() },
    resume: { busy: resume.isPending, onClick: () => resume.mutate() },
    remove: { busy: remove.isPending, onClick: () => void confirmDelete() },
  };
}
