import { body, master } from '../../api';
import { Empty, LinkButton, PagedTable, PageHeader, RelativeTime, SearchField, SelectField, usePaged, type Column } from '../../components';
import { formatBytes, formatCpu, formatNumber } from '../../lib/format';
import { useDebounced, useParam } from '../../lib/hooks';
import { HostActions } from './HostActions';
import { HostHealth, HostLink, Load, OperatorOnly, type Host } from './parts';

const columns: Column<Host>[] = [
  {
    header: 'Host',
    cell: (host) => (
      <>
        <HostLink id={host.node_id} />
        <div className="muted small">{[host.host_ip, host.zone].filter(Boolean).join(' · ')}</div>
        {host.gpu_model && (
          <div className="muted small">{`${host.gpu_model}: ${host.allocated.gpus ?? 0} of ${host.allocatable.gpus ?? 0} in use`}</div>
        )}
      </>
    ),
  },
  { header: 'Health', cell: (host) => <HostHealth host={host} /> },
  {
    header: 'CPU allocated',
    optional: true,
    cell: ({ allocated, allocatable }) => <Load label="CPU allocated" used={allocated.milli_cpu} limit={allocatable.milli_cpu} format={formatCpu} />,
  },
  {
    header: 'Memory allocated',
    optional: true,
    cell: ({ allocated, allocatable }) => (
      <Load label="Memory allocated" used={allocated.mem_bytes} limit={allocatable.mem_bytes} format={formatBytes} />
    ),
  },
  { header: 'CPU busy', optional: true, align: 'right', cell: (host) => `${Math.round(host.cpu_util)}%` },
  { header: 'Sandboxes', align: 'right', cell: (host) => formatNumber(host.sandboxes) },
  { header: 'Heartbeat', optional: true, align: 'right', cell: (host) => <RelativeTime at={host.heartbeat_at} /> },
  { header: 'Actions', hideHeader: true, optional: true, align: 'right', cell: (host) => <HostActions host={host} small /> },
];

const healths = [
  ['', 'Any health'],
  ['healthy', 'Healthy'],
  ['cordoned', 'Cordoned'],
  ['not_ready', 'Not ready'],
  ['unknown', 'Unknown'],
] as const;

function Hosts() {
  const [search, setSearch] = useParam('q');
  const [health, setHealth] = useParam('health');
  const q = useDebounced(search.trim());
  const paged = usePaged(['hosts', q, health], async ({ cursor, limit, signal }) => {
    const page = await body(
      master.GET('/internal/meta/nodes', { params: { query: { q: q || undefined, health: health || undefined, cursor, limit } }, signal }),
    );
    return { rows: page.data, next: page.next, total: page.total };
  });
  const empty =
    q || health ? (
      <Empty icon="search" title="No host matches" />
    ) : (
      <Empty icon="host" title="No hosts">
        A host appears here when its cubelet registers. Start <code>paddock cubelet</code> on it.
      </Empty>
    );
  const ask = (
    <LinkButton href="/placement" icon="placement">
      Where would it fit?
    </LinkButton>
  );
  return (
    <>
      <PageHeader title="Hosts" actions={ask} />
      <div className="toolbar">
        <SearchField label="Search hosts" value={search} onChange={setSearch} />
        <SelectField label="Health" hideLabel options={healths} value={health} onChange={setHealth} />
      </div>
      <PagedTable label="Hosts" paged={paged} columns={columns} rowKey={(host) => host.node_id} empty={empty} />
    </>
  );
}

export default function HostsPage() {
  return (
    <OperatorOnly title="Hosts">
      <Hosts />
    </OperatorOnly>
  );
}
