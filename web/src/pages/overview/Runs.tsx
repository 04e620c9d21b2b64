import { useQuery } from '@tanstack/react-query';
import { useSession } from '../../api';
import { Async, Card, LinkButton, RelativeTime, Table, type Column } from '../../components';
import { capitalize } from '../../lib/format';
import { reveal } from '../../lib/reveal';
import type { Run } from '../runs/api';
import { listRuns, runColumns } from '../runs/list';

const { task, status, result, duration, started } = runColumns;

const failureColumns: Column<Run>[] = [
  task,
  { header: 'Reason', cell: ({ error }) => <span className="failure-reason run-reason">{capitalize(reveal(error?.message ?? ''))}</span> },
  { header: 'When', optional: true, align: 'right', cell: (run) => <RelativeTime at={run.endedAt} /> },
];

/** The tenant's newest runs, and those that failed in the last `period` seconds. It shows nothing before the first run. */
export function Runs({ period }: { period: number }) {
  const { tenant } = useSession();
  const query = useQuery({
    queryKey: ['overview-runs'],
    refetchInterval: 10_000,
    queryFn: async ({ signal }) => {
      const [newest, failed] = await Promise.all([listRuns(tenant, { limit: 5 }, signal), listRuns(tenant, { show: 'failed', limit: 5 }, signal)]);
      return { newest: newest.items, failed: failed.items };
    },
  });
  if (query.isPending) return null;
  const card = (title: string, href: string, columns: Column<Run>[], runs: Run[]) =>
    runs.length > 0 && (
      <Card
        title={title}
        flush
        actions={
          <LinkButton small variant="ghost" href={href}>
            Show all
          </LinkButton>
        }
      >
        <Table label={title} columns={columns} rows={runs} rowKey={({ id }) => id} />
      </Card>
    );
  const isRecent = ({ endedAt = '' }: Run) => Date.parse(endedAt) > query.dataUpdatedAt - period * 1000;
  return (
    <Async query={query}>
      {({ newest, failed }) => (
        <>
          {card('Latest runs', '/runs', [task, status, result, duration, started], newest)}
          {card('Failed runs', '/runs?show=failed', failureColumns, failed.filter(isRecent))}
        </>
      )}
    </Async>
  );
}
