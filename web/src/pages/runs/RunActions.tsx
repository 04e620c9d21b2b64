import { useLocation } from 'wouter';
import { cloud, useAction } from '../../api';
import { Button, confirmAction } from '../../components';
import { isOpen, isSettled, newKey, useRunPath, type Run } from './api';

export function RunActions({ run }: { run: Run }) {
  const path = useRunPath(run.id);
  const [, navigate] = useLocation();
  const params = () => ({ path, header: newKey() });
  const end = useAction(() => cloud.POST('/api/v1/tenants/{tenant}/runs/{run}/thread/end', { params: params(), body: {} }));
  const cancel = useAction(() => cloud.POST('/api/v1/tenants/{tenant}/runs/{run}/cancel', { params: params(), body: {} }));
  const remove = useAction(() => cloud.DELETE('/api/v1/tenants/{tenant}/runs/{run}', { params: params(), body: { version: run.version } }), {
    done: 'Deleted the run',
    onSuccess: () => navigate('/runs'),
  });

  const askToEnd = async () => {
    const body = 'This interrupts the agent’s turn and discards queued messages. The work so far is saved.';
    if (run.threadState === 'idle' || (await confirmAction({ title: 'Finish while the agent works?', body, action: 'Finish', danger: false })))
      end.mutate();
  };
  const askToCancel = async () => {
    if (await confirmAction({ title: 'Cancel this run?', body: 'The agent stops, and the work so far is saved.', action: 'Stop the run' }))
      cancel.mutate();
  };
  const askToStopCheck = async () => {
    if (await confirmAction({ title: 'Stop the check?', body: 'The work is already saved. The check gets no result.', action: 'Stop' }))
      cancel.mutate();
  };
  const askToDelete = async () => {
    if (
      await confirmAction({
        title: 'Delete this run?',
        body: 'Its thread and its Revision cannot be restored. Branches that you fetched stay.',
        action: 'Delete',
      })
    )
      remove.mutate();
  };

  if (run.checkResult?.state === 'running') {
    return (
      <Button variant="danger" busy={cancel.isPending} onClick={() => void askToStopCheck()}>
        Stop the check
      </Button>
    );
  }
  if (isSettled(run)) {
    return (
      <Button variant="danger" icon="trash" disabled={run.phase !== 'done'} busy={remove.isPending} onClick={() => void askToDelete()}>
        Delete
      </Button>
    );
  }
  return (
    <>
      <Button variant="danger" disabled={!isOpen(run)} busy={cancel.isPending} onClick={() => void askToCancel()}>
        Cancel run
      </Button>
      {run.keepOpen && (
        <Button
          variant="primary"
          icon="check"
          disabled={!isOpen(run) || run.phase !== 'running'}
          busy={end.isPending}
          onClick={() => void askToEnd()}
        >
          Finish and save
        </Button>
      )}
    </>
  );
}
