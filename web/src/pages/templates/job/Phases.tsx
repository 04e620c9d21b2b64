import type { Master } from '../../../api';
import { Icon } from '../../../components';
import { formatDuration } from '../../../lib/format';
import { useNow } from '../../../lib/hooks';

type Job = Master['Job'];

export const isActive = (job: Job) => job.status !== 'READY' && job.status !== 'FAILED';

// Only some jobs have the optional phases, so those appear when they start.
const phases = [
  { name: 'PULLING', label: 'Pull' },
  { name: 'RUNNING_STEPS', label: 'Run steps', optional: true },
  { name: 'UNPACKING', label: 'Unpack' },
  { name: 'BUILDING_EXT4', label: 'Build disk' },
  { name: 'STORING', label: 'Store' },
  { name: 'MIGRATING_ARTIFACT', label: 'Migrate', optional: true },
  { name: 'DISTRIBUTING', label: 'Distribute' },
  { name: 'SNAPSHOTTING', label: 'Validate', optional: true },
  { name: 'REGISTERING', label: 'Register', optional: true },
];

type State = 'done' | 'running' | 'failed' | 'waiting';

function steps(job: Job, now: number): { label: string; state: State; ms?: number }[] {
  const started = job.phase_started_ms ?? {};
  const current = job.status === 'READY' ? phases.length : phases.findIndex(({ name }) => name === job.phase);
  const shown = phases
    .map((phase, index) => ({ ...phase, index }))
    .filter(({ name, optional, index }) => name in started || index === current || (index > current && !optional));
  const end = isActive(job) ? now : Date.parse(job.updated_at ?? '');
  return shown.map(({ name, label, index }, position) => {
    if (index > current || (index === current && job.status === 'PENDING')) return { label, state: 'waiting' };
    const start = started[name];
    const finish = index < current ? (started[shown[position + 1]?.name ?? 'READY'] ?? end) : end;
    return {
      label,
      state: index < current ? 'done' : isActive(job) ? 'running' : 'failed',
      ms: start && finish >= start ? finish - start : undefined,
    };
  });
}

const marks = { done: <Icon name="check" />, running: <span className="spinner" />, failed: <Icon name="close" />, waiting: null };

export function Phases({ job }: { job: Job }) {
  return (
    <ol className="phases" aria-label="Phases">
      {steps(job, useNow()).map(({ label, state, ms }) => (
        <li key={label} className={state} aria-current={state === 'running' ? 'step' : undefined}>
          <span className="mark">{marks[state]}</span>
          <span>
            {label} <span className="visually-hidden">{state}</span>
          </span>
          <span className="muted small">{ms !== undefined && formatDuration(ms)}</span>
        </li>
      ))}
    </ol>
  );
}
