import { Link } from 'wouter';
import { useSession } from '../../api';
import { Badge, Icon } from '../../components';
import { shortId } from '../runs/api';
import type { Sandbox } from './sandbox';

/** The run that a sandbox belongs to. Any user can set the label, so only an ID counts. */
export const runOf = ({ labels }: Sandbox) => /^[0-9a-f-]{36}$/.exec(labels?.['paddock.dev/run'] ?? '')?.[0];

/** Names a sandbox's run. It is a link if the session can open that run: an operator also sees other tenants' sandboxes. */
export function RunLink({ sandbox }: { sandbox: Sandbox }) {
  const { cloud, tenant } = useSession();
  const run = runOf(sandbox) ?? '';
  const name = (
    <span className="nowrap">
      <Icon name="run" /> Run {shortId(run)}
    </span>
  );
  return cloud && (sandbox.tenant ?? tenant) === tenant ? <Link href={`/runs/${run}`}>{name}</Link> : name;
}

/** A sandbox's labels. With `limit`, they fit one line of a table. */
export function Labels({ labels = {}, limit }: { labels?: Record<string, string>; limit?: number }) {
  const all = Object.entries(labels).map(([key, value]) => `${key}=${value}`);
  const shown = all.slice(0, limit);
  return (
    <span className={limit ? 'labels short' : 'labels'}>
      {shown.map((label) => (
        <Badge key={label}>
          <bdi title={limit ? label : undefined}>{label}</bdi>
        </Badge>
      ))}
      {all.length > shown.length && <span className="muted small">+{all.length - shown.length}</span>}
    </span>
  );
}
