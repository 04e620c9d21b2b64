import { useSession } from '../../api';
import { Empty, LinkButton, PagedTable, PageHeader, SearchField, Segmented, usePaged } from '../../components';
import { useDebounced, useParam } from '../../lib/hooks';
import { listRuns, runColumns } from './list';
import { isReady, NeedsCloud, Setup, useRegistry } from './Setup';

const columns = Object.values(runColumns);

const views = [
  ['all', 'All'],
  ['active', 'In progress'],
  ['finished', 'Finished'],
  ['failed', 'Failed'],
] as const;

function Runs() {
  const { tenant, canWrite } = useSession();
  const [show, setShow] = useParam('show', 'all');
  const registry = useRegistry().data;
  const [search, setSearch] = useParam('q');
  const q = useDebounced(search.trim());
  const paged = usePaged(['runs', show, q], async ({ cursor, limit, signal }) => {
    const page = await listRuns(tenant, { show, q: q || undefined, after: cursor, limit }, signal);
    return { rows: page.items, next: page.nextCursor };
  });
  const start = canWrite && (
    <LinkButton href="/runs/new" variant="primary" icon="plus">
      New run
    </LinkButton>
  );
  const empty = (
    <Empty icon="run" title={show === 'all' && !q ? 'No runs yet' : 'No such runs'}>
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
      <div className="toolbar">
        <SearchField label="Search runs" placeholder="Task, repository, branch, agent or ID" value={search} onChange={setSearch} />
        <Segmented<string> label="Runs to show" value={show} options={views} onChange={setShow} />
      </div>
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
