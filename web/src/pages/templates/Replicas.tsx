import { useState } from 'react';
import { useSession, type Master } from '../../api';
import { Button, Card, Empty, Id, StatusBadge, Table, type Column } from '../../components';
import { formatNumber, humanize } from '../../lib/format';

type Replica = Master['Replica'];

const firstRows = 50;
const isReady = (replica: Replica) => replica.status === 'READY';

/** A template's replicas, with those that need attention first. */
export function Replicas({ replicas }: { replicas: Replica[] }) {
  const { isOperator } = useSession();
  const [showAll, setShowAll] = useState(false);
  const rows = replicas.toSorted((a, b) => Number(isReady(a)) - Number(isReady(b))).slice(0, showAll ? undefined : firstRows);
  const columns: Column<Replica>[] = [
    { header: 'Host', cell: ({ node_id }) => <Id id={node_id} href={isOperator ? `/hosts/${encodeURIComponent(node_id)}` : undefined} /> },
    { header: 'Address', optional: true, cell: ({ node_ip }) => node_ip && <code>{node_ip}</code> },
    { header: 'State', cell: ({ phase }) => <StatusBadge status={phase} /> },
    {
      header: 'Error',
      cell: ({ error_message, last_error_phase }) =>
        error_message ? (
          <span className="wrap">{last_error_phase ? `${humanize(last_error_phase)}: ${error_message}` : error_message}</span>
        ) : (
          <span className="muted">–</span>
        ),
    },
  ];
  const summary = replicas.length > 0 && (
    <span className="muted">{`${formatNumber(replicas.filter(isReady).length)} of ${formatNumber(replicas.length)} ready`}</span>
  );
  return (
    <Card title="Replicas" actions={summary} flush>
      {rows.length === 0 ? (
        <Empty icon="host" title="No host has this template" />
      ) : (
        <Table label="Replicas" columns={columns} rows={rows} rowKey={(replica) => replica.node_id} />
      )}
      {rows.length < replicas.length && (
        <div className="pager">
          <Button small onClick={() => setShowAll(true)}>
            Show all {formatNumber(replicas.length)}
          </Button>
        </div>
      )}
    </Card>
  );
}
