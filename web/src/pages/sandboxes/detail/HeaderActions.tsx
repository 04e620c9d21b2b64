import { useState } from 'react';
import { useLocation } from 'wouter';
import { body, master, useAction, useSession } from '../../../api';
import { Button, Dialog, Form, LinkButton, TextField } from '../../../components';
import { plural } from '../../../lib/format';
import { isDurable } from '../Durability';
import { createdIds, hasEnded, isPaused, isRunning, sandboxHref, type Sandbox } from '../sandbox';
import { useSandboxActions } from '../useSandboxActions';
import { FilesOnly } from './FilesOnly';

function ForkDialog({ sandboxId, onClose }: { sandboxId: string; onClose: () => void }) {
  const [, navigate] = useLocation();
  const [count, setCount] = useState('1');
  const [filesOnly, setFilesOnly] = useState(false);
  const fork = useAction(
    async () =>
      createdIds(
        await body(
          master.POST('/cube/sandbox/clone', { body: { sandbox_id: sandboxId, count: Number(count), memory: filesOnly ? false : undefined } }),
        ),
      ),
    {
      inline: true,
      done: (ids) => `Created ${plural(ids.length, 'fork')}`,
    },
  );
  const show = ([first, second]: string[]) => navigate(first && !second ? sandboxHref(first) : '/sandboxes');
  return (
    <Dialog title="Fork this sandbox" onClose={onClose}>
      <Form submit="Fork" action={fork} onSubmit={() => fork.mutate(undefined, { onSuccess: show })} onCancel={onClose}>
        <p>Each fork is an independent copy. This sandbox keeps running.</p>
        <TextField label="Count" type="number" required min={1} max={100} value={count} onChange={setCount} />
        <FilesOnly checked={filesOnly} onChange={setFilesOnly} />
      </Form>
    </Dialog>
  );
}

export function HeaderActions({ sandbox }: { sandbox: Sandbox }) {
  const id = sandbox.sandbox_id;
  const { canWrite } = useSession();
  const [, navigate] = useLocation();
  const [forking, setForking] = useState(false);
  const { pause, resume, remove } = useSandboxActions(id, () => navigate('/sandboxes'));
  const persist = useAction(() => body(master.POST('/cube/sandbox/pause', { body: { sandbox_id: id, durable: true } })), {
    done: 'Saved state stored',
  });
  const paused = isPaused(sandbox) || sandbox.status === 'RESUMING';
  return (
    <>
      <LinkButton icon="placement" href={`/placement/${encodeURIComponent(id)}`}>
        {sandbox.host_id ? 'Why here?' : 'Why nowhere?'}
      </LinkButton>
      {canWrite && !hasEnded(sandbox) && (
        <>
          <Button icon={paused ? 'play' : 'pause'} {...(paused ? resume : pause)}>
            {paused ? 'Resume' : 'Pause'}
          </Button>
          {isPaused(sandbox) && sandbox.host_id && !sandbox.moving && !isDurable(sandbox.durable) && (
            <Button busy={persist.isPending} onClick={() => persist.mutate()}>
              Make durable
            </Button>
          )}
          <Button icon="copy" disabled={!isRunning(sandbox)} onClick={() => setForking(true)}>
            Fork
          </Button>
          <Button variant="danger" icon="trash" {...remove}>
            Delete
          </Button>
        </>
      )}
      {forking && <ForkDialog sandboxId={id} onClose={() => setForking(false)} />}
    </>
  );
}
