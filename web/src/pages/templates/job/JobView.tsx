import { useQuery } from '@tanstack/react-query';
import { useState } from 'react';
import { body, master, useAction, useSession, type Master } from '../../../api';
import {
  Async,
  Button,
  Card,
  confirmAction,
  ErrorBox,
  LinkButton,
  LogView,
  Notice,
  PageHeader,
  StatusBadge,
  type LogSource,
} from '../../../components';
import { formatBytes, plural } from '../../../lib/format';
import { CreateSandboxDialog } from '../../sandboxes/CreateSandboxDialog';
import { sourceOf, templateHref } from '../template';
import '../templates.css';
import { isActive, Phases } from './Phases';

type Job = Master['Job'];

const wasCanceled = (job: Job) => job.error_code === 'build_cancelled';

function jobLog(id: string): LogSource {
  return async (append, signal) => {
    for (let after = 0, ended = false; !ended;) {
      const page = await body(
        master.GET('/cube/template/jobs/{job_id}/logs', { params: { path: { job_id: id }, query: { after, wait: 20 } }, signal }),
      );
      append(page.lines.map(({ at, line }) => `${new Date(at).toLocaleTimeString([], { hourCycle: 'h23' })}  ${line}\n`).join(''));
      ({ next: after, ended } = page);
    }
  };
}

function activity(job: Job): string | undefined {
  if (job.status === 'PENDING')
    return job.queue_position ? `Number ${job.queue_position} of ${job.queue_length} in the queue.` : 'Waiting for a builder.';
  if (isActive(job) && job.phase === 'PULLING' && job.pull_total_bytes) {
    return `Pulled ${formatBytes(job.pull_downloaded_bytes ?? 0)} of ${formatBytes(job.pull_total_bytes)}, at ${formatBytes(job.pull_speed_bps ?? 0)}/s.`;
  }
  if (!job.expected_node_count) return undefined;
  return `Ready on ${job.ready_node_count ?? 0} of ${plural(job.expected_node_count, 'host')}${job.failed_node_count ? `, failed on ${job.failed_node_count}` : ''}.`;
}

function Actions({ job, onEdit }: { job: Job; onEdit?: () => void }) {
  const { canWrite } = useSession();
  const [creating, setCreating] = useState(false);
  const cancel = useAction(() => body(master.POST('/cube/template/jobs/{job_id}/cancel', { params: { path: { job_id: job.job_id } } })));
  const confirmCancel = async () => {
    if (
      await confirmAction({
        title: 'Stop this build?',
        action: 'Stop build',
        body: 'It cannot be continued, but a new build reuses the steps that have finished.',
      })
    )
      cancel.mutate();
  };
  return (
    <>
      {job.template_id && <LinkButton href={templateHref(job.template_id)}>View template</LinkButton>}
      {canWrite && isActive(job) && (
        <Button variant="danger" busy={cancel.isPending} onClick={() => void confirmCancel()}>
          Stop build
        </Button>
      )}
      {onEdit && job.status === 'FAILED' && (
        <Button variant="primary" onClick={onEdit}>
          Edit and build again
        </Button>
      )}
      {canWrite && job.status === 'READY' && (
        <Button variant="primary" icon="plus" onClick={() => setCreating(true)}>
          Create sandbox
        </Button>
      )}
      {creating && <CreateSandboxDialog template={job.template_id} onClose={() => setCreating(false)} />}
    </>
  );
}

function Progress({ job, warnings }: { job: Job; warnings: string[] }) {
  const failed = job.status === 'FAILED';
  const notes = new Set([...warnings, ...(job.warnings ?? []), ...(!failed && job.error_message ? [job.error_message] : [])]);
  const summary = activity(job);
  return (
    <>
      {failed && !wasCanceled(job) && (
        <ErrorBox error={{ code: job.error_code ?? '', message: job.error_message ?? 'The build failed', remedy: job.error_remedy }} />
      )}
      {[...notes].map((note) => (
        <Notice key={note} tone="warn">
          {note}
        </Notice>
      ))}
      <Card>
        <Phases job={job} />
        {summary && <p className="muted">{summary}</p>}
      </Card>
      <LogView label="Build log" source={jobLog(job.job_id)} />
    </>
  );
}

interface JobViewProps {
  id: string;
  /** Those of the response that started the job. */
  warnings?: string[];
  /** Returns to the form that started the job. */
  onEdit?: () => void;
}

/** A build, as a whole page. */
export function JobView({ id, warnings = [], onEdit }: JobViewProps) {
  const query = useQuery({
    queryKey: ['job', id],
    queryFn: async ({ signal }) => (await body(master.GET('/cube/template/from-image', { params: { query: { job_id: id } }, signal }))).job!,
    refetchInterval: ({ state }) => (state.data && !isActive(state.data) ? false : 1000),
  });
  const job = query.data;
  const kind = job?.operation === 'REDO' ? 'Redo' : job?.operation === 'MIGRATE' ? 'Migration' : 'Build';
  return (
    <div className="stack job">
      <PageHeader
        title={job ? `${kind} of ${job.alias || job.template_id}` : kind}
        crumbs={[{ label: 'Templates', href: '/templates' }]}
        meta={job && <StatusBadge status={wasCanceled(job) ? 'stopped' : job.status} tone={isActive(job) ? 'info' : undefined} />}
        description={job && <span className="wrap">{`${sourceOf(job.source_image_ref)} · ${id}`}</span>}
        actions={job && <Actions job={job} onEdit={onEdit} />}
      />
      <Async query={query}>{(loaded) => <Progress job={loaded} warnings={warnings} />}</Async>
    </div>
  );
}
