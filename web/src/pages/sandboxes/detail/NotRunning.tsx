import { Card, Empty } from '../../../components';
import { humanize } from '../../../lib/format';
import { hasEnded, isPaused, type Sandbox } from '../sandbox';

/** Stands in for a view that needs a running sandbox. `purpose` completes "Resume it to …". */
export function NotRunning({ sandbox, purpose }: { sandbox: Sandbox; purpose: string }) {
  const advice = hasEnded(sandbox)
    ? `You can no longer ${purpose}.`
    : isPaused(sandbox)
      ? `Resume it to ${purpose}.`
      : `You can ${purpose} when it is running.`;
  return (
    <Card>
      <Empty icon={isPaused(sandbox) ? 'pause' : 'sandbox'} title={`The sandbox is ${humanize(sandbox.status).toLowerCase()}`}>
        {advice}
      </Empty>
    </Card>
  );
}
