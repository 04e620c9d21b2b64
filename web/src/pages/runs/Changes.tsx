import { keepPreviousData, useQuery } from '@tanstack/react-query';
import { useState } from 'react';
import type { ViewType } from 'react-diff-view';
import { apiUrl, body, cloud, useSession } from '../../api';
import { Async, Badge, Button, Empty, Icon, Notice, Segmented, Snippet } from '../../components';
import { plural } from '../../lib/format';
import { useDebounced } from '../../lib/hooks';
import { reveal } from '../../lib/reveal';
import { isOpen, isSettled, runUrl, shortId, useRunPath, type Diff, type Run } from './api';
import { Counts } from './Counts';
import { FilePatch } from './FilePatch';
import { previewDiff } from './preview';
import type { FollowedThread } from './useThread';

/** Files start open until they have this many changed lines together. */
const maxOpenLines = 1500;

const views = [
  ['unified', 'Unified'],
  ['split', 'Split'],
] as const;

function OtherRefs({ diff: { otherRefs = [], otherRefCount = 0 } }: { diff: Diff }) {
  if (otherRefs.length === 0) return null;
  return (
    <div className="file-note">
      <p>The run also saved work outside its branch. “paddock run fetch” puts it under refs/paddock/.</p>
      <ul>
        {otherRefs.map((name, i) => (
          <li key={i}>
            <code>{reveal(name)}</code>
          </li>
        ))}
        {otherRefCount > otherRefs.length && <li>{plural(otherRefCount - otherRefs.length, 'more ref')}</li>}
      </ul>
    </div>
  );
}

function Files({ diff, view }: { diff: Diff; view: ViewType }) {
  let left = maxOpenLines;
  const more = diff.filesChanged - diff.files.length;
  return (
    <>
      {diff.warning && <Notice tone="warn">{reveal(diff.warning)}</Notice>}
      {diff.unfinished && (
        <Notice tone="warn">
          The agent left <code>git {reveal(diff.unfinished)}</code> unfinished, so these changes may be incomplete or have conflict markers.
        </Notice>
      )}
      <OtherRefs diff={diff} />
      {diff.files.map((file, i) => {
        const size = file.insertions + file.deletions;
        const fits = size <= left;
        if (fits) left -= size;
        return (
          <FilePatch
            key={diff.files.findIndex(({ path }) => path === file.path) === i ? `/${file.path}` : i}
            file={file}
            view={view}
            startsOpen={fits}
          />
        );
      })}
      {more > 0 && <p className="file-note muted">{plural(more, 'more file')} changed. “paddock run diff” prints them all.</p>}
    </>
  );
}

function Downloads({ run }: { run: Run }) {
  const { canWrite } = useSession();
  const url = `${runUrl(useRunPath(run.id))}/revision`;
  const bundle = canWrite && run.delivery.revision?.bundle;
  const link = (part: string, extension: string, label: string) => (
    <a className="button small" href={apiUrl(`${url}/${part}`, { filename: `run-${shortId(run.id)}.${extension}` })} download>
      <Icon name="download" />
      {label}
    </a>
  );
  return (
    <div className="composer stack tight">
      {bundle && <Snippet text={`paddock run fetch ${run.id} --branch paddock/${shortId(run.id)}`} />}
      <div className="row">
        <span className="grow muted small">The sandbox reported this diff. Review the fetched branch before you run it.</span>
        {link('history', 'jsonl', 'History')}
        {bundle && link('bundle', 'bundle', 'Git bundle')}
      </div>
    </div>
  );
}

/** The run's diff: a preview from the sandbox while the agent works, and then the Revision's. */
export function Changes({ run, thread: { transcript, loaded } }: { run: Run; thread: FollowedThread }) {
  const { canWrite, grants, isOperator } = useSession();
  const path = useRunPath(run.id);
  const [view, setView] = useState<ViewType>('unified');
  const { sandboxId = '', baseCommitId = '', delivery } = run;
  const saved = delivery.revision !== undefined;
  const mayPreview = canWrite && (isOperator || grants.sandboxes === true);
  const live = mayPreview && loaded && isOpen(run) && run.phase === 'running' && baseCommitId !== '';

  // Each preview is an exec in the sandbox, so it is taken only when the agent may have changed something.
  const edits = transcript.items.filter(
    (item) => item.type === 'tool' && item.status === 'completed' && !['read', 'search', 'think', 'fetch'].includes(item.kind),
  );
  const moment = useDebounced(`${transcript.turns} ${edits.length} ${edits.at(-1)?.key}`, 600);
  const [previewed, setPreviewed] = useState(moment);
  const query = useQuery({
    queryKey: ['run-diff', run.id, saved ? 'saved' : previewed],
    queryFn: () =>
      saved ? body(cloud.GET('/api/v1/tenants/{tenant}/runs/{run}/revision/diff', { params: { path } })) : previewDiff(sandboxId, baseCommitId),
    enabled: saved || live,
    placeholderData: keepPreviousData,
    refetchInterval: false,
    refetchOnWindowFocus: false,
    gcTime: 0,
  });
  // One preview at a time, or a fast agent would never let one finish.
  if (previewed !== moment && !query.isFetching) setPreviewed(moment);
  const shown = saved || live || (!isSettled(run) && query.data !== undefined && !query.isError);
  const diff = shown ? query.data : undefined;

  const savedBadge = delivery.revision?.autosavedAt ? <Badge tone="warn">Autosave</Badge> : <Badge tone="ok">Saved</Badge>;
  const unchanged = saved ? (
    <Empty icon="check" title={delivery.revision?.bundle ? 'No file differs from the base commit' : 'The run changed nothing'} />
  ) : (
    <Empty icon="file" title="No changes yet">
      They appear here as the agent edits files.
    </Empty>
  );
  const absent = isSettled(run) ? (
    <Empty icon="alert" title="No work was saved" />
  ) : mayPreview ? (
    unchanged
  ) : (
    <Empty icon="file" title="The diff appears when the run ends" />
  );
  return (
    <section className="card pane" aria-labelledby="changes">
      <div className="card-header">
        <div className="row">
          <h2 id="changes">Changes</h2>
          {diff && diff.filesChanged > 0 && (
            <>
              <span className="muted">{plural(diff.filesChanged, 'file')}</span>
              <Counts insertions={diff.insertions} deletions={diff.deletions} />
              {saved && !query.isPlaceholderData ? savedBadge : <Badge tone="warn">Not saved yet</Badge>}
            </>
          )}
        </div>
        <div className="row">
          {live && (
            <Button small variant="ghost" onClick={() => void query.refetch()}>
              Refresh
            </Button>
          )}
          {diff && diff.files.length > 0 && <Segmented label="Layout of the diff" value={view} options={views} onChange={setView} />}
        </div>
      </div>
      <div className="pane-body changes" role="region" aria-label="Changed files" tabIndex={0}>
        {shown ? (
          <Async
            query={query}
            empty={unchanged}
            isEmpty={({ filesChanged, warning, otherRefCount }) => filesChanged === 0 && !warning && !otherRefCount}
          >
            {(data) => <Files diff={data} view={view} />}
          </Async>
        ) : (
          absent
        )}
      </div>
      {saved && <Downloads run={run} />}
    </section>
  );
}
