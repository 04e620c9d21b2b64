import { useQuery } from '@tanstack/react-query';
import { useState } from 'react';
import { Link } from 'wouter';
import { body, master, useAction, type Master } from '../../api';
import { Button, confirmAction, Empty, ErrorBox, PagedTable, usePaged, type Column } from '../../components';
import { Load } from '../hosts/parts';
import { grants, holdings } from './quota';
import { TenantDialog } from './TenantDialog';

type Tenant = Master['Tenant'];

/** A report of an empty range has the current use, and adds up no records. */
const emptyRange = { from: '2020-01-01T00:00:00Z', to: '2020-01-01T00:00:00Z' };

function Actions({ tenant }: { tenant: Tenant }) {
  const { name } = tenant;
  const [editing, setEditing] = useState(false);
  const remove = useAction(() => master.DELETE('/cube/tenant', { body: { name } }), { done: `Deleted ${name}` });
  const ask = async () => {
    const body = 'This revokes its keys and removes its members, agents, models and Git credentials. The name cannot be used again.';
    if (await confirmAction({ title: `Delete ${name}?`, body, action: 'Delete' })) remove.mutate();
  };
  return (
    <div className="row">
      <Button small aria-label={`Edit ${name}`} onClick={() => setEditing(true)}>
        Edit
      </Button>
      <Button small variant="ghost" icon="trash" aria-label={`Delete ${name}`} busy={remove.isPending} onClick={() => void ask()} />
      {editing && <TenantDialog tenant={tenant} onClose={() => setEditing(false)} />}
    </div>
  );
}

function describe({ operator, grants: granted }: Tenant): string {
  if (operator) return 'The operator’s tenant';
  const names = grants.filter(([name]) => granted[name]).map(([name]) => name.replace('_', '-'));
  return names.length > 0 ? `Grants: ${names.join(', ')}` : 'No grants';
}

export function Tenants() {
  const [creating, setCreating] = useState(false);
  const paged = usePaged(['tenants'], async ({ cursor, limit, signal }) => {
    const page = await body(master.GET('/cube/tenants', { params: { query: { cursor, limit } }, signal }));
    return { rows: page.data, next: page.next };
  });
  const use = useQuery({
    queryKey: ['holdings'],
    queryFn: ({ signal }) => body(master.GET('/cube/usage', { params: { query: emptyRange }, signal })),
    refetchInterval: 5000,
  });
  const current = new Map(use.data?.data.map((row) => [row.tenant, row.current]));
  const columns: Column<Tenant>[] = [
    {
      header: 'Tenant',
      cell: (tenant) => (
        <div className="wrap">
          <Link href={`/access/keys?tenant=${tenant.name}`}>{tenant.name}</Link>
          <div className="muted small">{describe(tenant)}</div>
        </div>
      ),
    },
    ...holdings.map(({ name, label, format }) => ({
      header: label,
      optional: name !== 'sandboxes',
      cell: (tenant: Tenant) => {
        const used = current.get(tenant.name)?.[name];
        return used === undefined ? '–' : <Load label={`${label} of ${tenant.name}`} used={used} limit={tenant.quota[name] ?? 0} format={format} />;
      },
    })),
    { header: 'Actions', hideHeader: true, align: 'right', cell: (tenant) => !tenant.operator && <Actions tenant={tenant} /> },
  ];
  return (
    <>
      <div className="row between">
        <span className="muted">What each tenant holds now, against its quota.</span>
        <Button variant="primary" icon="plus" onClick={() => setCreating(true)}>
          New tenant
        </Button>
      </div>
      {use.error && !paged.query.error && <ErrorBox error={use.error} />}
      <PagedTable label="Tenants" paged={paged} columns={columns} rowKey={({ id }) => id} empty={<Empty icon="key" title="No tenants" />} />
      {creating && <TenantDialog onClose={() => setCreating(false)} />}
    </>
  );
}
