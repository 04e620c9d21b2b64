import { useLayoutEffect, useRef, useState } from 'react';
import { useSession } from '../../api';
import { Button, ErrorBox, Loading } from '../../components';
import { plural } from '../../lib/format';
import { isOpen, isSettled, type Run } from './api';
import { Composer } from './Composer';
import { ThreadItem } from './ThreadItem';
import type { FollowedThread } from './useThread';

function activity(run: Run): string | undefined {
  if (isSettled(run)) return undefined;
  if (run.checkResult?.state === 'running') return 'Running the check';
  if (!isOpen(run)) return run.phase === 'delivering' ? 'Saving the work' : 'Stopping the agent';
  if (run.phase === 'provisioning') return 'Preparing the sandbox and the checkout';
  if (run.phase === 'starting') return 'Starting the agent';
  return run.threadState === 'idle' ? undefined : 'The agent is working';
}

export function Thread({ run, thread: { transcript, loaded, error } }: { run: Run; thread: FollowedThread }) {
  const { canWrite } = useSession();
  const log = useRef<HTMLDivElement>(null);
  const [following, setFollowing] = useState(true);
  const doing = activity(run);
  useLayoutEffect(() => {
    if (following) log.current?.scrollTo(0, log.current.scrollHeight);
  }, [following, transcript, doing, loaded]);

  return (
    <section className="card pane" aria-labelledby="thread">
      <div className="card-header">
        <h2 id="thread">Thread</h2>
        {!following && (
          <Button small onClick={() => setFollowing(true)}>
            Jump to the end
          </Button>
        )}
      </div>
      <div
        ref={log}
        className="pane-body thread"
        role="log"
        aria-label="Messages and tool calls"
        tabIndex={0}
        onScroll={({ currentTarget: e }) => setFollowing(e.scrollHeight - e.scrollTop - e.clientHeight < 40)}
      >
        {transcript.dropped > 0 && (
          <p className="thread-note muted small">{plural(transcript.dropped, 'earlier item')} not shown. “paddock run logs” prints them all.</p>
        )}
        {transcript.items.map((item) => (
          <ThreadItem key={item.key} item={item} live={!isSettled(run)} busy={transcript.turn !== undefined} />
        ))}
        {error !== undefined ? <ErrorBox error={error} /> : !loaded && <Loading />}
        {loaded && doing && (
          <p className="row muted">
            <span className="spinner" />
            {doing}…
          </p>
        )}
      </div>
      {canWrite && <Composer run={run} onSent={() => setFollowing(true)} />}
    </section>
  );
}
