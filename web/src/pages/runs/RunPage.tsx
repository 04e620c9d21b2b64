import { useQuery } from '@tanstack/react-query';
import type { ReactNode } from 'react';
import { Link, useParams } from 'wouter';
import { hasStatus, useSession } from '../../api';
import { Async, CopyButton, ErrorBox, Id, Notice, PageHeader, RelativeTime } from '../../components';
import { capitalize, formatNumber } from '../../lib/format';
import { branchOf, getRun, isSettled, runKey, shortId, sourceOf, titleOf, tokensOf, useRunPath, type Run } from './api';
import { Changes } from './Changes';
import { Check } from './Check';
import { Duration } from './list';
import { Publication } from './Publication';
import { RunActions } from './RunActions';
import { RunEgress } from './RunEgress';
import './runs.css';
import { RunStatus } from './RunStatus';
import { NeedsCloud } from './Setup';
import { Thread } from './Thread';
import { useThread } from './useThread';

const crumbs = [{ label: 'Runs', href: '/runs' }];

function Summary({ run }: { run: Run }) {
  const { grants, isOperator } = useSession();
  const { usage, tokenBudget, sandboxId, resume } = run;
  const tokens = tokenBudget ? `${tokensOf(run)} of ${formatNumber(tokenBudget)}` : tokensOf(run);
  const facts: [string, ReactNode][] = [
    [
      'Run',
      <span className="id">
        <code title={run.id}>{shortId(run.id)}</code>
        <CopyButton text={run.id} label="Copy ID" />
      </span>,
    ],
    ['Source', [sourceOf(run), branchOf(run), run.baseCommitId?.slice(0, 8)].filter(Boolean).join(' · ')],
    ['Continues', resume && <Link href={`/runs/${resume}`}>{shortId(resume)}</Link>],
    ['Agent', [run.agent ?? run.executorId, run.model].filter(Boolean).join(' · ')],
    ['Tokens', usage.requests > 0 && (usage.estimatedTokens ? `${tokens} (${formatNumber(usage.estimatedTokens)} estimated)` : tokens)],
    [
      'Sandbox',
      sandboxId && run.phase !== 'done' && (isOperator || grants.sandboxes) && <Id id={sandboxId} short href={`/sandboxes/${sandboxId}`} />,
    ],
    ['Started', <RelativeTime at={run.createdAt} />],
    ['Duration', <Duration run={run} />],
    ['Autosaved', run.delivery.autosavedAt && <RelativeTime at={run.delivery.autosavedAt} />],
    ['Network', run.egress && <RunEgress run={run} />],
  ];
  return (
    <dl className="run-facts">
      {facts
        .filter(([, value]) => Boolean(value))
        .map(([name, value]) => (
          <div key={name}>
            <dt className="muted">{name}</dt>
            <dd>{value}</dd>
          </div>
        ))}
    </dl>
  );
}

function RunView({ run }: { run: Run }) {
  const { canWrite } = useSession();
  const thread = useThread(useRunPath(run.id));
  const title = titleOf(run);
  return (
    <div className="stack run">
      <PageHeader
        title={title.length > 70 ? `${title.slice(0, 69)}…` : title}
        crumbs={crumbs}
        meta={<RunStatus run={run} />}
        actions={canWrite && <RunActions run={run} />}
      />
      <Summary run={run} />
      {run.error && <ErrorBox error={run.error} />}
      {run.setupStatus === 'unavailable' && (
        <Notice tone="warn">
          <b>The template is from an older release.</b> It runs no setup and saves only the branch that is checked out. Build it again.
        </Notice>
      )}
      {run.delivery.autosaveError && (
        <Notice tone="warn">
          <b>The last autosave failed.</b> {capitalize(run.delivery.autosaveError)}
        </Notice>
      )}
      {run.warning && (
        <Notice tone="warn">
          <b>{capitalize(run.warning.message)}.</b> {capitalize(run.warning.remedy)}
        </Notice>
      )}
      <div className="outcomes">
        <Check run={run} />
        <Publication run={run} />
      </div>
      <div className="panes">
        <Thread run={run} thread={thread} />
        <Changes run={run} thread={thread} />
      </div>
    </div>
  );
}

function RunLoader({ id }: { id: string }) {
  const path = useRunPath(id);
  // The thread's stream updates the run at once. Polling covers the times when it is closed, as it is during a publication.
  const query = useQuery({
    queryKey: runKey(path),
    queryFn: ({ signal }) => getRun(path, signal),
    refetchInterval: ({ state: { data: run } }) => (run && isSettled(run) && run.publication?.state === 'pending' ? 1000 : 10_000),
  });
  return (
    <>
      {(!query.data || hasStatus(query.error, 403, 404)) && <PageHeader title={`Run ${shortId(id)}`} crumbs={crumbs} />}
      <Async query={query}>{(run) => <RunView run={run} />}</Async>
    </>
  );
}

export default function RunPage() {
  const { id } = useParams<{ id: string }>();
  return (
    <NeedsCloud>
      <RunLoader key={id} id={id} />
    </NeedsCloud>
  );
}
