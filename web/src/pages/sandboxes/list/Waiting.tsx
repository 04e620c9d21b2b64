import { useQuery } from '@tanstack/react-query';
import { body, master, type Master } from '../../../api';
import { Card, Id, RelativeTime, Table, type Column } from '../../../components';
import { andGpus, formatBytes, formatCpu, plural } from '../../../lib/format';

type Group = Master['WaitingCreates'];

const shown = 10;

const columns: Column<Group>[] = [
  { header: 'Caller', cell: ({ caller }) => caller },
  { header: 'Template', optional: true, cell: ({ template_id: id }) => <Id id={id} href={`/templates/${id}`} short /> },
  { header: 'Creates', align: 'right', cell: ({ count }) => count },
  {
    header: 'Size',
    optional: true,
    cell: ({ resources }) => `${formatCpu(resources.milli_cpu)}, ${formatBytes(resources.mem_bytes)}${andGpus(resources.gpus, ', ')}`,
  },
  { header: 'Reason', cell: ({ reason }) => <span className="waiting-reason">{reason}</span> },
  { header: 'Since', align: 'right', cell: ({ since }) => <RelativeTime at={since} /> },
];

/** The oldest creates that wait for capacity or quota, if there are any. */
export function Waiting() {
  const { data: groups = [] } = useQuery({
    queryKey: ['waiting-creates'],
    queryFn: async ({ signal }) => (await body(master.GET('/cube/sandbox/queue', { signal }))).data,
  });
  const total = groups.reduce((sum, { count }) => sum + count, 0);
  if (total === 0) return null;
  return (
    <Card title={`${plural(total, 'create')} waiting for room`} flush>
      <Table label="Waiting creates" columns={columns} rows={groups.slice(0, shown)} rowKey={(group) => String(groups.indexOf(group))} />
    </Card>
  );
}
