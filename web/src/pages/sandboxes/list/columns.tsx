import { useLocation } from 'wouter';
import { useSession } from '../../../api';
import { Badge, Button, Id, RelativeTime, StatusBadge, type Column } from '../../../components';
import { TemplateLink } from '../../templates/TemplateLink';
import { isDurable } from '../Durability';
import { Labels, RunLink, runOf } from '../Labels';
import { containerOf, hasEnded, isPaused, isRunning, sandboxHref, shownState, type Sandbox } from '../sandbox';
import { useSandboxActions } from '../useSandboxActions';

/** An operator's list has every tenant's sandboxes. */
function OtherTenant({ name }: { name?: string }) {
  const { tenant } = useSession();
  return name && name !== tenant ? <Badge tone="info">{name}</Badge> : null;
}

export const columns: Column<Sandbox>[] = [
  {
    header: 'Sandbox',
    cell: (sandbox) => {
      const id = sandbox.sandbox_id;
      const name = containerOf(sandbox)?.name ?? sandbox.name;
      return name ? (
        <span className="labels">
          <Id id={name} href={sandboxHref(id)} />
          <span className="muted">
            <Id id={id} short />
          </span>
        </span>
      ) : (
        <Id id={id} href={sandboxHref(id)} />
      );
    },
  },
  {
    header: 'State',
    cell: (sandbox) => {
      const ending = containerOf(sandbox)?.ending;
      return (
        <span title={sandbox.reason}>
          <StatusBadge status={shownState(sandbox)} /> {ending && <Badge>{ending}</Badge>}{' '}
          {sandbox.unreachable && <Badge tone="warn">Unreachable</Badge>} {isDurable(sandbox.durable) && <Badge>Durable</Badge>}
        </span>
      );
    },
  },
  {
    header: 'Template',
    optional: true,
    cell: (sandbox) => (
      <span className="labels short">
        {containerOf(sandbox)?.image ?? <TemplateLink id={sandbox.template_id} />}
        <OtherTenant name={sandbox.tenant} />
      </span>
    ),
  },
  {
    header: 'Labels',
    optional: true,
    cell: (sandbox) => (runOf(sandbox) ? <RunLink sandbox={sandbox} /> : !containerOf(sandbox) && <Labels labels={sandbox.labels} limit={2} />),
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
