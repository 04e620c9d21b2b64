import type { Master } from '../../api';
import { Card, Empty, Id, RelativeTime, Table, type Column } from '../../components';

type Failure = Master['CreateFailure'];

const columns: Column<Failure>[] = [
  { header: 'Sandbox', cell: ({ sandbox_id: id }) => <Id id={id} href={`/sandboxes/${id}`} short /> },
  { header: 'Template', optional: true, cell: ({ template_id: id }) => id && <Id id={id} href={`/templates/${id}`} short /> },
  { header: 'Reason', cell: ({ reason, sandbox_id: id }) => <span className="failure-reason">{reason.replace(`place sandbox ${id}: `, '')}</span> },
  { header: 'When', align: 'right', cell: ({ at }) => <RelativeTime at={at} /> },
];

export function Failures({ failures }: { failures: Failure[] }) {
  return (
    <Card title="Recent failures" flush>
      {failures.length === 0 ? (
        <Empty icon="check" title="No create failed in this period" />
      ) : (
        <Table label="Recent failures" columns={columns} rows={failures} rowKey={({ sandbox_id: id }) => id} />
      )}
    </Card>
  );
}
