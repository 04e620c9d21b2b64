import { Link } from 'wouter';
import { body, cloud } from '../../api';
import { RelativeTime, type Column } from '../../components';
import { formatDuration, plural } from '../../lib/format';
import { useNow } from '../../lib/hooks';
import { branchOf, shortId, sourceOf, titleOf, tokensOf, type Run } from './api';
import { Counts } from './Counts';
import { PullRequest } from './Publication';
import './runs.css';
import { CheckBadge, RunStatus } from './RunStatus';

interface RunQuery {
  show?: string;
  q?: string;
  after?: string;
  limit: number;
}

export const listRuns = (tenant: string, query: RunQuery, signal: AbortSignal) =>
  body(cloud.GET('/api/v1/tenants/{tenant}/runs', { params: { path: { tenant }, query }, signal }));

/** From the run's creation to its end, or to now. */
export function Duration({ run: { createdAt, endedAt } }: { run: Run }) {
  const now = useNow();
  const ms = (endedAt ? Date.parse(endedAt) : now) - Date.parse(createdAt);
  return formatDuration(Math.max(1, Math.round(ms / 1000)) * 1000);
}

const results = { pending: '–', saved: 'Changes saved', unchanged: 'No changes', failed: 'Not saved', skipped: 'Not saved' };

function Result({ run: { delivery } }: { run: Run }) {
  const { changes, autosavedAt } = delivery.revision ?? {};
  if (autosavedAt) return 'Autosave only';
  if (!changes?.filesChanged || delivery.state !== 'saved') return results[delivery.state];
  return (
    <span className="nowrap" title={plural(changes.filesChanged, 'file')}>
      <Counts {...changes} />
    </span>
  );
}

/** The columns of the lists of runs. */
export const runColumns = {
  task: {
    header: 'Task',
    cell: (run) => (
      <div className="run-task">
        <Link href={`/runs/${run.id}`} className="truncate">
          {titleOf(run)}
        </Link>
        <span className="muted small truncate">{[shortId(run.id), sourceOf(run), branchOf(run)].filter(Boolean).join(' · ')}</span>
      </div>
    ),
  },
  status: {
    header: 'Status',
    cell: (run) => (
      <div className="run-cell">
        <RunStatus run={run} />
        {run.checkResult?.state !== 'running' && <CheckBadge run={run} />}
      </div>
    ),
  },
  result: {
    header: 'Changes',
    optional: true,
    cell: (run) => (
      <div className="run-cell">
        <Result run={run} />
        <PullRequest run={run} />
      </div>
    ),
  },
  agent: {
    header: 'Agent',
    optional: true,
    cell: (run) => (
      <div className="run-agent">
        <span className="truncate">{run.agent ?? run.executorId}</span>
        <span className="muted small truncate">{run.model}</span>
      </div>
    ),
  },
  tokens: { header: 'Tokens', optional: true, align: 'right', cell: tokensOf },
  duration: { header: 'Duration', optional: true, align: 'right', cell: (run) => <Duration run={run} /> },
  started: { header: 'Started', optional: true, align: 'right', cell: (run) => <RelativeTime at={run.createdAt} /> },
} satisfies Record<string, Column<Run>>;
