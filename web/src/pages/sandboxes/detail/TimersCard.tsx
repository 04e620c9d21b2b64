import { useState } from 'react';
import { body, master, useAction, useSession } from '../../../api';
import { Button, Card, Dialog, Facts, Form, RelativeTime } from '../../../components';
import { formatDuration } from '../../../lib/format';
import { useFields } from '../../../lib/useFields';
import { hasEnded, isPaused, isRunning, type Sandbox } from '../sandbox';
import { TimeoutFields, timeoutForm, timeoutRequest } from '../TimeoutFields';

function TimersDialog({ sandbox, onClose }: { sandbox: Sandbox; onClose: () => void }) {
  const [fields, bind] = useFields(timeoutForm(sandbox));
  const save = useAction(() => body(master.POST('/cube/sandbox/timeout', { body: { sandbox_id: sandbox.sandbox_id, ...timeoutRequest(fields) } })), {
    inline: true,
    done: 'Timers saved',
    onSuccess: onClose,
  });
  return (
    <Dialog title="Edit timers" onClose={onClose}>
      <Form submit="Save" action={save} onSubmit={() => save.mutate()} onCancel={onClose}>
        <TimeoutFields bind={bind} />
        <p className="muted">Saving restarts the timeout. Commands, file copies and traffic restart it too.</p>
      </Form>
    </Dialog>
  );
}

function Moment({ at }: { at: string }) {
  return (
    <>
      <RelativeTime at={at} /> <span className="muted">· {new Date(at).toLocaleString()}</span>
    </>
  );
}

function expiry(sandbox: Sandbox) {
  if (hasEnded(sandbox)) return undefined;
  if (isPaused(sandbox)) return 'Not while it is paused';
  return sandbox.timeout > 0 && sandbox.end_at ? <Moment at={sandbox.end_at} /> : 'Never';
}

export function TimersCard({ sandbox }: { sandbox: Sandbox }) {
  const { canWrite } = useSession();
  const [editing, setEditing] = useState(false);
  const refresh = useAction(() => body(master.POST('/cube/sandbox/refresh', { body: { sandbox_id: sandbox.sandbox_id } })), {
    done: 'Timeout restarted',
  });
  const timed = sandbox.timeout > 0;
  const actions = canWrite && !hasEnded(sandbox) && (
    <>
      {timed && isRunning(sandbox) && (
        <Button small busy={refresh.isPending} onClick={() => refresh.mutate()}>
          Restart timeout
        </Button>
      )}
      <Button small onClick={() => setEditing(true)}>
        Edit timers
      </Button>
    </>
  );
  return (
    <Card title="Timers" actions={actions}>
      <Facts
        items={[
          ['Created', <Moment at={sandbox.created_at} />],
          ['Idle timeout', timed ? formatDuration(sandbox.timeout * 1000) : 'None'],
          ['Expires', expiry(sandbox)],
          ['When it expires', timed && (sandbox.on_timeout === 'pause' ? 'It is paused' : 'It is deleted')],
          ['Idle pause', sandbox.idle_pause_ms ? `After ${sandbox.idle_pause_ms / 1000} s without use` : 'None'],
          ['Resumes on traffic', sandbox.auto_resume ? 'Yes' : 'No'],
        ]}
      />
      {editing && <TimersDialog sandbox={sandbox} onClose={() => setEditing(false)} />}
    </Card>
  );
}
