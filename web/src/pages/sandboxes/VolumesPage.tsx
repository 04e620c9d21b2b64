import { body, master, useSession, type Master } from '../../api';
import { Empty, Id, PagedTable, PageHeader, StatusBadge, usePaged, type Column } from '../../components';
import { formatBytes } from '../../lib/format';
import { Durability } from './Durability';

type Volume = Master['NamedVolume'];

const columns: Column<Volume>[] = [
  { header: 'Name', cell: ({ name }) => <span className="wrap">{name}</span> },
  { header: 'Status', cell: ({ status }) => <StatusBadge status={status} /> },
  { header: 'Durability', cell: ({ volume_id: id, durable }) => (id ? <Durability copy={durable} /> : <span className="muted">No data yet</span>) },
  { header: 'Size', optional: true, cell: (volume) => formatBytes(volume.size_bytes) },
  { header: 'Sandbox', optional: true, cell: ({ sandbox_id: id }) => id && <Id id={id} href={`/sandboxes/${id}`} /> },
  { header: 'Host', optional: true, cell: ({ host_id: id }) => id && <Id id={id} /> },
];
const owner: Column<Volume> = { header: 'Tenant', optional: true, cell: ({ tenant }) => tenant };

export default function VolumesPage() {
  const { isOperator } = useSession();
  const paged = usePaged(['volumes'], async ({ cursor, limit, signal }) => {
    const { data, next } = await body(master.GET('/cube/volumes', { params: { query: { cursor, limit } }, signal }));
    return { rows: data, next };
  });
  return (
    <>
      <PageHeader title="Volumes" crumbs={[{ label: 'Sandboxes', href: '/sandboxes' }]} />
      <PagedTable
        label="Volumes"
        paged={paged}
        columns={isOperator ? [...columns, owner] : columns}
        rowKey={({ tenant = '', name }) => `${tenant}/${name}`}
        empty={
          <Empty icon="sandbox" title="No volumes">
            Create one with <code>paddock volume create</code>.
          </Empty>
        }
      />
    </>
  );
}
