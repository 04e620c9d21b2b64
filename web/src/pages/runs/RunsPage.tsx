import { Link } from 'wouter';
import { body, cloud, useSession } from '../../api';
import { Empty, LinkButton, PagedTable, PageHeader, RelativeTime, Segmented, usePaged, type Column } from '../../components';
import { formatNumber } from '../../lib/format';
import { useParam } from '../../lib/hooks';
import { shortId, sourceOf, titleOf, type Run } from './api';
import './runs.css';
import { RunStatus } from './RunStatus';
import { isReady, NeedsCloud, Setup, useRegistry } from './Setup';

const results = { pending: '–', saved: 'Changes saved', unchanged: 'No changes', failed: 'Not saved', skipped: 'Not saved' };

const columns: Column<Run>[] = [
  {
    header: 'Task',
    cell: (run) => (
      <div className="run-task">
        <Link href={`/runs/${run.id}`} className="truncate">
          {titleOf(run)}
        </Link>
        <span className="muted small truncate">{[shortId(run.id), sourceOf(run), run.ref !== 'HEAD' && run.ref].filter(Boolean).join(' · ')}</span>
      </div>
    ),
  },
  { header: 'Status', cell: (run) => <RunStatus run={run} /> },
  { header: 'Result', optional: true, cell: (run) => (run.delivery.revision?.autosavedAt ? 'Autosave only' : results[run.delivery.state]) },
  { header: 'Agent', optional: true, cell: (run) => [run.agent ?? run.executorId, run.model].filter(Boolean).join(' · ') },
  { header: 'Tokens', optional: true, align: 'right', cell: ({ usage }) => formatNumber(usage.inputTokens + usage.outputTokens) },
  { header: 'Started', align: 'right', cell: (run) => <RelativeTime at={run.createdAt} /> },
];

const views = [
  ['all', 'All'],
  ['active', 'In progress'],
  ['finished', 'Finished'],
] as const;

function Runs() {
  const { tenant, canWrite } = useSession();
  const [show, setShow] = useParam('show', 'all');
  const registry = useRegistry().data;
  const paged = usePaged(['runs', show], async ({ cursor, limit, signal }) => {
    const page = await body(
      cloud.GET('/api/v1/tenants/{tenant}/runs', { params: { path: { tenant }, query: { show, after: cursor, limit } }, signal }),
    );
    return { rows: page.items, next: page.nextCursor };
  });
  const start = canWrite && (
    <LinkButton href="/runs/new" variant="primary" icon="plus">
      New run
    </LinkButton>
  );
  const empty = (
    <Empty icon="run" title={show === 'all' ? 'No runs yet' : 'No such runs'}>
      A run gives a coding agent one task in a copy of a repository, inside a sandbox, and returns a Git branch.
    </Empty>
  );
  return (
    <>
      <PageHeader
        title="Runs"
        actions={
          <>
            <LinkButton href="/runs/models">Models</LinkButton>
            {start}
          </>
        }
      />
      {registry && !isReady(registry) && <Setup registry={registry} />}
      <Segmented<string> label="Runs to show" value={show} options={views} onChange={setShow} />
      <PagedTable label="Runs" paged={paged} columns={columns} rowKey={(run) => run.id} empty={empty} />
    </>
  );
}

export default function RunsPage() {
  return (
    <NeedsCloud>
      <Runs />
    </NeedsCloud>
  );
}
