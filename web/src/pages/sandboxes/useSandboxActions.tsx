import { ApiError, body, master, useAction } from '../../api';
import { confirmAction } from '../../components';
import { capitalize } from '../../lib/format';
import { deleteSandbox, pauseSandbox, resumeSandbox } from './sandbox';

/** Resumes a sandbox, and asks first if only an older copy of it is left. It returns whether it did. */
async function resumeOrAsk(id: string) {
  try {
    await resumeSandbox(id);
  } catch (error) {
    if (!(error instanceof ApiError) || error.fault.code !== 'copy_outdated') throw error;
    const warning = `${capitalize(error.message)}. Everything that changed after that copy will be lost.`;
    if (!(await confirmAction({ title: 'Resume from an older copy?', action: 'Resume', body: warning }))) return false;
    await body(master.POST('/cube/sandbox/resume', { body: { sandbox_id: id, allow_outdated: true } }));
  }
  return true;
}

/** Pause, resume and delete for one sandbox. `onDeleted` runs after a delete. */
export function useSandboxActions(id: string, onDeleted: () => void) {
  const pause = useAction(() => pauseSandbox(id), { done: 'Sandbox paused' });
  const resume = useAction(() => resumeOrAsk(id), { done: (resumed) => (resumed ? 'Sandbox resumed' : 'The sandbox stays paused') });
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
