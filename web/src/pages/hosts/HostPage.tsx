import { useQuery } from '@tanstack/react-query';
import { Link, useParams } from 'wouter';
import { body, master, type Master } from '../../api';
import {
  Async,
  Badge,
  Card,
  Empty,
  Facts,
  Id,
  Meter,
  Notice,
  PagedTable,
  PageHeader,
  RelativeTime,
  Stat,
  StatusBadge,
  Table,
  usePaged,
  type Column,
} from '../../components';
import { andGpus, capitalize, formatBytes, formatCpu, formatNumber, plural } from '../../lib/format';
import { HostActions } from './HostActions';
import { HostHealth, OperatorOnly, type Host } from './parts';

const resources = [
  ['CPU allocated', 'milli_cpu', formatCpu],
  ['Memory allocated', 'mem_bytes', formatBytes],
  ['Disk allocated', 'disk_bytes', formatBytes],
  ['Sandbox slots', 'slots', formatNumber],
] as const;

const problemColumns: Column<Master['HostItem']>[] = [
  { header: 'Kind', optional: true, cell: ({ kind }) => capitalize(kind) },
  {
    header: 'Item',
    cell: ({ kind, id, name }) =>
      name ? <bdi className="wrap">{name}</bdi> : <Id id={id} short href={kind === 'sandbox' ? `/sandboxes/${id}` : undefined} />,
  },
  { header: 'Reason', cell: ({ reason }) => <span className="wrap">{reason}</span> },
];

function MoveProblems({ title, items }: { title: string; items?: Master['HostItem'][] }) {
  if (!items?.length) return null;
  return (
    <>
      <h2>{title}</h2>
      <Table label={title} columns={problemColumns} rows={items} rowKey={({ id }) => id} />
    </>
  );
}

function Condition({ host: { health, reason, cordoned, drain, heartbeat_at } }: { host: Host }) {
  const left = [
    drain?.sandboxes_left && plural(drain.sandboxes_left, 'sandbox', 'sandboxes'),
    drain?.snapshots_left && plural(drain.snapshots_left, 'snapshot', 'snapshots'),
    drain?.volumes_left && plural(drain.volumes_left, 'volume', 'volumes'),
    drain?.quarantined_left && plural(drain.quarantined_left, 'quarantined item', 'quarantined items'),
  ]
    .filter(Boolean)
    .join(', ');
  return (
    <>
      {health === 'unknown' && (
        <Notice tone="bad">
          The last heartbeat was <RelativeTime at={heartbeat_at} />, so the figures are old. Check the machine and its cubelet.
        </Notice>
      )}
      {health === 'not_ready' && <Notice tone="bad">{capitalize(reason ?? 'the host is not ready')}. Run “paddock doctor” on it.</Notice>}
      {cordoned && !drain?.state && <Notice tone="warn">The host is cordoned, and gets no new sandboxes or templates.</Notice>}
      {drain?.state === 'drained' && <Notice tone="ok">The drain is complete. You can stop the cubelet, or uncordon the host.</Notice>}
      {drain?.state && drain.state !== 'drained' && (
        <Notice tone={drain.state === 'overdue' ? 'bad' : 'warn'}>
          The drain is {drain.move ? 'moving' : 'waiting for'} {left || 'its last sandboxes'}.{' '}
          {drain.deadline_at && (
            <>
              Deadline: <RelativeTime at={drain.deadline_at} />. {drain.force ? 'Sandboxes are deleted then.' : 'Nothing is deleted.'}
            </>
          )}{' '}
          Uncordon the host to cancel it.
        </Notice>
      )}
      <MoveProblems title="Cannot move" items={drain?.move?.blocked} />
      <MoveProblems title="Not resumed" items={drain?.move?.not_resumed} />
    </>
  );
}

function Details({ host }: { host: Host }) {
  const { usage, capacity } = host;
  const percent = (label: string, value: number) => (
    <div className="gauge">
      <Meter label={label} value={value} max={100} />
      {Math.round(value)}%
    </div>
  );
  const labels = Object.entries(host.labels ?? {}).map(([key, value]) => <Badge key={key}>{`${key}=${value}`}</Badge>);
  return (
    <div className="columns">
      <Card title="Measured load">
        <Facts
          items={[
            ['CPU', percent('CPU busy', host.cpu_util)],
            ['Memory', capacity.mem_bytes > 0 && percent('Memory in use', (100 * usage.mem_load_mb_usage * 2 ** 20) / capacity.mem_bytes)],
            ['Storage disk', percent('Storage disk in use', usage.storage_disk_usage_per)],
            ['System disk', percent('System disk in use', usage.sys_disk_usage_per)],
            ['Load average', formatNumber(usage.cpu_load_usage)],
            ['Creating', `${usage.realtime_create_num}${usage.create_concurrent_num > 0 ? ` of at most ${usage.create_concurrent_num}` : ''}`],
            ['Heartbeat', <RelativeTime at={host.heartbeat_at} />],
          ]}
        />
      </Card>
      <Card title="Machine">
        <Facts
          items={[
            ['Address', `${host.host_ip}:${host.grpc_port}`],
            ['Hardware', [formatCpu(capacity.milli_cpu), formatBytes(capacity.mem_bytes), usage.cpu_type].filter(Boolean).join(' · ')],
            [
              'GPUs',
              host.gpu_model &&
                `${host.gpu_model} with driver ${host.gpu_driver ?? ''}: ${host.allocated.gpus ?? 0} of ${host.allocatable.gpus ?? 0} in use`,
            ],
            ['Instance type', host.instance_type],
            ['Zone', host.zone],
            ['Drivers', host.drivers?.map((driver) => (driver === host.default_driver ? `${driver} (default)` : driver)).join(', ')],
            ['Artifacts', host.local_templates?.length ?? 0],
            ['Labels', labels.length > 0 && <span className="row">{labels}</span>],
            ['Quota', !!host.quota?.desired.revision && (host.quota.drift ? 'Set by an operator, and not applied yet' : 'Set by an operator')],
            ['Version', host.version],
            ['Registered', <RelativeTime at={host.registered_at} />],
          ]}
        />
      </Card>
    </div>
  );
}

const columns: Column<Master['Sandbox']>[] = [
  { header: 'Sandbox', cell: ({ sandbox_id }) => <Id id={sandbox_id} short href={`/sandboxes/${sandbox_id}`} /> },
  { header: 'Status', cell: ({ status }) => <StatusBadge status={status} /> },
  { header: 'Tenant', optional: true, cell: ({ tenant }) => tenant ?? '–' },
  { header: 'Template', optional: true, cell: ({ template_id }) => <Id id={template_id} short href={`/templates/${template_id}`} /> },
  { header: 'Size', optional: true, cell: ({ milli_cpu, mem_bytes, gpus }) => `${formatCpu(milli_cpu)} · ${formatBytes(mem_bytes)}${andGpus(gpus)}` },
  { header: 'Created', optional: true, align: 'right', cell: ({ created_at }) => <RelativeTime at={created_at} /> },
  { header: 'Placement', hideHeader: true, align: 'right', cell: ({ sandbox_id }) => <Link href={`/placement/${sandbox_id}`}>Why here?</Link> },
];

function Sandboxes({ id }: { id: string }) {
  const paged = usePaged(['host-sandboxes', id], async ({ cursor, limit, signal }) => {
    const page = await body(master.GET('/cube/sandbox/list', { params: { query: { host_id: id, cursor, limit } }, signal }));
    return { rows: page.data, next: page.next };
  });
  return (
    <>
      <h2>Sandboxes</h2>
      <PagedTable
        label="Sandboxes"
        paged={paged}
        columns={columns}
        rowKey={(sandbox) => sandbox.sandbox_id}
        empty={<Empty icon="sandbox" title="No sandboxes on this host" />}
      />
    </>
  );
}

function HostView({ id }: { id: string }) {
  const query = useQuery({
    queryKey: ['host', id],
    queryFn: ({ signal }) => body(master.GET('/internal/meta/nodes/{node_id}', { params: { path: { node_id: id } }, signal })),
  });
  const current = query.isError ? undefined : query.data?.data;
  return (
    <>
      <PageHeader
        title={id}
        crumbs={[{ label: 'Hosts', href: '/hosts' }]}
        meta={current && <HostHealth host={current} />}
        actions={current && <HostActions host={current} />}
      />
      <Async query={query}>
        {({ data: host }) =>
          host && (
            <>
              <Condition host={host} />
              <div className="stats">
                {resources.map(([label, name, format]) => (
                  <Stat key={name} label={label} value={format(host.allocated[name])} note={`of ${format(host.allocatable[name])}`}>
                    <Meter label={label} value={host.allocated[name]} max={host.allocatable[name]} />
                  </Stat>
                ))}
              </div>
              <Details host={host} />
              <Sandboxes id={id} />
            </>
          )
        }
      </Async>
    </>
  );
}

export default function HostPage() {
  const { id } = useParams<{ id: string }>();
  return (
    <OperatorOnly title={id}>
      <HostView key={id} id={id} />
    </OperatorOnly>
  );
}
