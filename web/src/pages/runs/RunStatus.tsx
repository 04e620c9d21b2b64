import { Badge, StatusBadge, type Tone } from '../../components';
import { isOpen, isSettled, type Run } from './api';

export function RunStatus({ run }: { run: Run }) {
  if (isSettled(run)) return <StatusBadge status={run.status} />;
  if (run.checkResult?.state === 'running') return <StatusBadge status="checking" />;
  if (!isOpen(run)) return <StatusBadge status={run.phase === 'delivering' ? 'saving' : 'ending'} />;
  if (run.phase !== 'running' || run.setupStatus === 'running') return <StatusBadge status="starting" />;
  return run.threadState === 'idle' ? <StatusBadge status="waiting" tone="warn" /> : <StatusBadge status="working" />;
}

const checks: Record<string, [Tone, string]> = {
  running: ['info', 'Check running'],
  passed: ['ok', 'Check passed'],
  failed: ['bad', 'Check failed'],
  timed_out: ['bad', 'Check timed out'],
  not_run: ['warn', 'Check not run'],
};

export function CheckBadge({ run }: { run: Run }) {
  const [tone, label] = checks[run.checkResult?.state ?? ''] ?? [];
  return label && <Badge tone={tone}>{label}</Badge>;
}
