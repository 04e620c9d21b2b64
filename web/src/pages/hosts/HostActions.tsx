import { useState } from 'react';
import { master, useAction } from '../../api';
import { Button, Checkbox, confirmAction, Dialog, Form, Notice, TextField } from '../../components';
import { plural } from '../../lib/format';
import type { Host } from './parts';

function DrainDialog({ host, onClose }: { host: Host; onClose: () => void }) {
  const [minutes, setMinutes] = useState('30');
  const [move, setMove] = useState(false);
  const [deleting, setDeleting] = useState(false);
  const force = deleting && !move;
  const seconds = Math.round(Number(minutes) * 60);
  const drain = useAction(
    () =>
      master.PUT('/internal/meta/nodes/{node_id}/drain', {
        params: { path: { node_id: host.node_id } },
        body: { deadline_seconds: seconds, force, move },
      }),
    {
      inline: true,
      done: `Draining ${host.node_id}`,
      onSuccess: onClose,
    },
  );
  return (
    <Dialog title={`Drain ${host.node_id}?`} onClose={onClose}>
      <Form submit={force ? 'Drain and delete' : 'Drain'} danger={force} action={drain} onSubmit={() => drain.mutate()} onCancel={onClose}>
        <p>
          The host gets no new sandboxes, and the drain {move ? 'moves the others' : 'waits for the others to end'}. It has{' '}
          {plural(host.sandboxes, 'sandbox', 'sandboxes')} now.
        </p>
        <TextField label="Deadline (minutes)" type="number" min={0} required={force} placeholder="None" value={minutes} onChange={setMinutes} />
        <Checkbox label="Move sandboxes, snapshots and volumes to other hosts" checked={move} onChange={setMove} />
        {move ? (
          <p className="muted small">Running sandboxes pause for the move, and then continue. What cannot move stays usable here.</p>
        ) : (
          <Checkbox label="Delete the sandboxes that remain at the deadline" checked={force} onChange={setDeleting} />
        )}
        {force && (
          <Notice tone="warn">
            {seconds > 0
              ? 'Their files and processes will be lost.'
              : 'This deletes the host’s sandboxes now. Their files and processes will be lost.'}
          </Notice>
        )}
      </Form>
    </Dialog>
  );
}

export function HostActions({ host, small }: { host: Host; small?: boolean }) {
  const [draining, setDraining] = useState(false);
  const id = host.node_id;
  const params = { path: { node_id: id } };
  const cordon = useAction(() => master.PUT('/internal/meta/nodes/{node_id}/isolation', { params }), { done: `Cordoned ${id}` });
  const uncordon = useAction(() => master.DELETE('/internal/meta/nodes/{node_id}/isolation', { params }), { done: `Uncordoned ${id}` });
  const toggle = async () => {
    const body = 'It gets no new sandboxes or templates until you uncordon it. Its sandboxes keep running.';
    if (host.cordoned) uncordon.mutate();
    else if (await confirmAction({ title: `Cordon ${id}?`, body, action: 'Cordon', danger: false })) cordon.mutate();
  };
  return (
    <div className="row">
      <Button small={small} busy={cordon.isPending || uncordon.isPending} onClick={() => void toggle()}>
        {host.cordoned ? 'Uncordon' : 'Cordon'}
      </Button>
      {!small && <Button onClick={() => setDraining(true)}>Drain</Button>}
      {draining && <DrainDialog host={host} onClose={() => setDraining(false)} />}
    </div>
  );
}
