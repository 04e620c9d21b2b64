import { useState } from 'react';
import { body, master, useAction, useSession, type Master } from '../../api';
import { Badge, Button, confirmAction, Empty, Id, PagedTable, RelativeTime, StatusBadge, TextField, usePaged, type Column } from '../../components';
import { capitalize } from '../../lib/format';
import { useDebounced, useParam } from '../../lib/hooks';
import { KeyDialog, TenantNames } from './KeyDialog';

type Key = Master['Key'];

function Revoke({ apiKey: { id, name } }: { apiKey: Key }) {
  const own = useSession().key_id === id;
  const revoke = useAction(() => body(master.POST('/cube/key/revoke', { body: { id } })), {
    done: ({ warnings = [] }) => [`Revoked ${id}`, ...warnings].join('; '),
  });
  const ask = async () => {
    const text = `It stops working at once, and cannot be restored. Its sandboxes, runs and webhooks continue.${own ? ' You logged in with it, so this logs you out.' : ''}`;
    if (await confirmAction({ title: `Revoke ${name ?? id}?`, body: text, action: 'Revoke' })) revoke.mutate();
  };
  return (
    <Button small variant="danger" aria-label={`Revoke ${name ?? id}`} busy={revoke.isPending} onClick={() => void ask()}>
      Revoke
    </Button>
  );
}

const columns: Column<Key>[] = [
  {
    header: 'Key',
    cell: ({ id, name }) => (
      <div className="wrap">
        {name && <div>{name}</div>}
        <Id id={id} short href={`/access/audit?actor=${id}`} />
      </div>
    ),
  },
  { header: 'Tenant', optional: true, cell: ({ tenant }) => tenant },
  { header: 'Role', optional: true, cell: ({ role }) => <Badge tone={role === 'operator' ? 'warn' : 'neutral'}>{capitalize(role)}</Badge> },
  { header: 'User', optional: true, cell: ({ id, user }) => <span className="wrap">{user === id ? '–' : user}</span> },
  { header: 'Status', cell: ({ status }) => <StatusBadge status={status} /> },
  { header: 'Created', optional: true, align: 'right', cell: ({ created_at }) => <RelativeTime at={created_at} /> },
  {
    header: 'Expires',
    optional: true,
    align: 'right',
    cell: ({ expires_at, revoked_at }) => <RelativeTime at={revoked_at ? undefined : expires_at} />,
  },
  { header: 'Actions', hideHeader: true, align: 'right', cell: (key) => key.status === 'ACTIVE' && <Revoke apiKey={key} /> },
];

export function Keys() {
  const [filter, setFilter] = useParam('tenant');
  const tenant = useDebounced(filter.trim(), 400);
  const [creating, setCreating] = useState(false);
  const paged = usePaged(['keys', tenant], async ({ cursor, limit, signal }) => {
    const page = await body(master.GET('/cube/keys', { params: { query: { tenant: tenant || undefined, cursor, limit } }, signal }));
    return { rows: page.data, next: page.next };
  });
  const empty = (
    <Empty icon="key" title="No keys">
      Give each person and program a key of their own. The configured operator key is not listed here.
    </Empty>
  );
  return (
    <>
      <div className="row between">
        <TextField label="Filter by tenant" hideLabel placeholder="All tenants" list="tenants" value={filter} onChange={setFilter} />
        <Button variant="primary" icon="plus" onClick={() => setCreating(true)}>
          New key
        </Button>
      </div>
      <PagedTable label="Keys" paged={paged} columns={columns} rowKey={({ id }) => id} empty={empty} />
      <TenantNames id="tenants" />
      {creating && <KeyDialog tenant={tenant} onClose={() => setCreating(false)} />}
    </>
  );
}
