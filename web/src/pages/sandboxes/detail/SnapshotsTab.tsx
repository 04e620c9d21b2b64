import { useState } from 'react';
import { useLocation } from 'wouter';
import { body, master, useAction, useSession, type Master } from '../../../api';
import {
  Button,
  Checkbox,
  confirmAction,
  Dialog,
  Empty,
  Form,
  Id,
  PagedTable,
  RelativeTime,
  StatusBadge,
  TextField,
  usePaged,
  type Column,
} from '../../../components';
import { formatBytes } from '../../../lib/format';
import { Durability } from '../Durability';
import { hasEnded, isRunning, sandboxHref, type Sandbox } from '../sandbox';
import { FilesOnly } from './FilesOnly';

type Snapshot = Master['Snapshot'];

function SnapshotDialog({ sandboxId, onClose }: { sandboxId: string; onClose: () => void }) {
  const [name, setName] = useState('');
  const [filesOnly, setFilesOnly] = useState(false);
  const [durable, setDurable] = useState(false);
  const take = useAction(
    () =>
      body(
        master.POST('/cube/sandbox/snapshot', { body: { sandbox_id: sandboxId, name: name.trim(), memory: filesOnly ? false : undefined, durable } }),
      ),
    {
      inline: true,
      done: 'Snapshot saved',
      onSuccess: onClose,
    },
  );
  return (
    <Dialog title="Take a snapshot" onClose={onClose}>
      <Form submit="Take snapshot" action={take} onSubmit={() => take.mutate()} onCancel={onClose}>
        <TextField label="Name" placeholder="Optional" value={name} onChange={setName} />
        <FilesOnly checked={filesOnly} onChange={setFilesOnly} />
        <Checkbox label="Durable: keep it even if its host is lost" checked={durable} onChange={setDurable} />
      </Form>
    </Dialog>
  );
}

function RowActions({ snapshot, canRollBack }: { snapshot: Snapshot; canRollBack: boolean }) {
  const { snapshot_id, sandbox_id } = snapshot;
  const [, navigate] = useLocation();
  const create = useAction(() => body(master.POST('/cube/sandbox', { body: { snapshot_id } })), { done: 'Created 1 sandbox' });
  const rollBack = useAction(() => body(master.POST('/cube/sandbox/rollback', { body: { sandbox_id, snapshot_id } })), { done: 'Rolled back' });
  const remove = useAction(() => body(master.DELETE('/cube/snapshot', { body: { snapshot_id } })), { done: 'Snapshot deleted' });
  const name = snapshot.name || snapshot_id;
  const confirmRollBack = async () => {
    if (
      await confirmAction({
        title: 'Roll back this sandbox?',
        action: 'Roll back',
        body: `Everything that changed in it since the snapshot ${name} will be lost.`,
      })
    )
      rollBack.mutate();
  };
  const confirmDelete = async () => {
    if (
      await confirmAction({
        title: 'Delete this snapshot?',
        action: 'Delete',
        body: `${name} cannot be recovered. Sandboxes that were created from it are not affected.`,
      })
    )
      remove.mutate();
  };
  const ready = snapshot.status === 'READY';
  return (
    <div className="row">
      <Button
        small
        disabled={!ready}
        busy={create.isPending}
        onClick={() => create.mutate(undefined, { onSuccess: (created) => navigate(sandboxHref(created.sandbox_id ?? '')) })}
      >
        New sandbox
      </Button>
      <Button small disabled={!ready || !canRollBack} busy={rollBack.isPending} onClick={() => void confirmRollBack()}>
        Roll back
      </Button>
      <Button small variant="ghost" icon="trash" aria-label="Delete snapshot" busy={remove.isPending} onClick={() => void confirmDelete()} />
    </div>
  );
}

const columns: Column<Snapshot>[] = [
  { header: 'Name', cell: ({ name }) => (name ? <bdi className="wrap">{name}</bdi> : <span className="muted">Unnamed</span>) },
  { header: 'ID', optional: true, cell: ({ snapshot_id }) => <Id id={snapshot_id} short copy /> },
  {
    header: 'State',
    cell: ({ status, error }) => (
      <>
        <StatusBadge status={status} /> {error}
      </>
    ),
  },
  { header: 'Contents', optional: true, cell: ({ memory }) => (memory ? 'Files and memory' : 'Files') },
  { header: 'Durability', optional: true, cell: ({ durable }) => <Durability copy={durable} /> },
  { header: 'Size', optional: true, align: 'right', cell: ({ size_bytes }) => formatBytes(size_bytes) },
  { header: 'Taken', optional: true, cell: ({ created_at }) => <RelativeTime at={created_at} /> },
];

/** `sandbox` is absent when its record has expired. */
export function SnapshotsTab({ sandboxId, sandbox }: { sandboxId: string; sandbox?: Sandbox }) {
  const { canWrite } = useSession();
  const [taking, setTaking] = useState(false);
  const paged = usePaged(['snapshots', sandboxId], async ({ signal, ...page }) => {
    const { data, next } = await body(master.GET('/cube/snapshots', { params: { query: { sandbox_id: sandboxId, ...page } }, signal }));
    return { rows: data, next };
  });
  const exists = sandbox !== undefined && !hasEnded(sandbox);
  const running = exists && isRunning(sandbox);
  const actions: Column<Snapshot> = {
    header: 'Actions',
    hideHeader: true,
    align: 'right',
    cell: (snapshot) => <RowActions snapshot={snapshot} canRollBack={running} />,
  };
  return (
    <>
      <div className="row between">
        <p className="muted">A snapshot saves the sandbox's state on its host, and outlives the sandbox.</p>
        {canWrite && exists && (
          <Button icon="plus" disabled={!running} onClick={() => setTaking(true)}>
            Take snapshot
          </Button>
        )}
      </div>
      <PagedTable
        label="Snapshots"
        paged={paged}
        columns={canWrite ? [...columns, actions] : columns}
        rowKey={(snapshot) => snapshot.snapshot_id}
        empty={<Empty icon="copy" title="No snapshots" />}
      />
      {taking && <SnapshotDialog sandboxId={sandboxId} onClose={() => setTaking(false)} />}
    </>
  );
}
