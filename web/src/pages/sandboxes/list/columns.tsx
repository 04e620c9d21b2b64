import { useLocation } from 'wouter';
import { useSession } from '../../../api';
import { Badge, Button, Id, RelativeTime, StatusBadge, type Column } from '../../../components';
import { TemplateLink } from '../../templates/TemplateLink';
import { isDurable } from '../Durability';
import { Labels, RunLink, runOf } from '../Labels';
import { hasEnded, isPaused, isRunning, sandboxHref, shownState, type Sandbox } from '../sandbox';
import { useSandboxActions } from '../useSandboxActions';

/** An operator's list has every tenant's sandboxes. */
function OtherTenant({ name }: { name?: string }) {
  const { tenant } = useSession();
  return name && name !== tenant ? <Badge tone="info">{name}</Badge> : null;
}

export const columns: Column<Sandbox>[] = [
  {
    header: 'Sandbox',
    cell: ({ sandbox_id: id, name }) =>
      name ? (
        <span className="labels">
          <Id id={name} href={sandboxHref(id)} />
          <span className="muted">
            <Id id={id} short />
          </span>
        </span>
      ) : (
        <Id id={id} href={sandboxHref(id)} />
      ),
  },
  {
    header: 'State',
    cell: ({ phase, status, reason, durable, unreachable }) => (
      <span title={reason}>
        <StatusBadge status={shownState({ phase, status })} /> {unreachable && <Badge tone="warn">Unreachable</Badge>}{' '}
        {isDurable(durable) && <Badge>Durable</Badge>}
      </span>
    ),
  },
  {
    header: 'Template',
    optional: true,
    cell: ({ template_id, tenant }) => (
      <span className="labels short">
        <TemplateLink id={template_id} />
        <OtherTenant name={tenant} />
      </span>
    ),
  },
  {
    header: 'Labels',
    optional: true,
    cell: (sandbox) => (runOf(sandbox) ? <RunLink sandbox={sandbox} /> : <Labels labels={sandbox.labels} limit={2} />),
  },
  { header: 'Created', optional: true, cell: ({ created_at }) => <RelativeTime at={created_at} /> },
  { header: 'Expires', optional: true, cell: (sandbox) => <RelativeTime at={isRunning(sandbox) ? sandbox.end_at : undefined} /> },
];

export function RowActions({ sandbox, onDeleted }: { sandbox: Sandbox; onDeleted: () => void }) {
  const id = sandbox.sandbox_id;
  const [, navigate] = useLocation();
  const { pause, resume, remove } = useSandboxActions(id, onDeleted);
  if (hasEnded(sandbox)) return null;
  const paused = isPaused(sandbox) || sandbox.status === 'RESUMING';
  return (
    <div className="row row-actions">
      <Button
        variant="ghost"
        small
        icon="terminal"
        aria-label="Open a terminal"
        disabled={!isRunning(sandbox)}
        onClick={() => navigate(sandboxHref(id, 'terminal'))}
      />
      <Button variant="ghost" small icon={paused ? 'play' : 'pause'} aria-label={paused ? 'Resume' : 'Pause'} {...(paused ? resume : pause)} />
      <Button variant="ghost" small icon="trash" aria-label="Delete" {...remove} />
    </div>
  );
}
