import type { ReactNode } from 'react';
import { useSession, type Master } from '../../api';
import { ErrorBox, Id, Meter, PageHeader, StatusBadge } from '../../components';
import './hosts.css';

export type Host = Master['Host'];

/** Shows its children only to an operator. */
export function OperatorOnly({ title, children }: { title: string; children: ReactNode }) {
  if (useSession().isOperator) return children;
  return (
    <>
      <PageHeader title={title} />
      <ErrorBox error={{ code: 'permission_denied', message: 'This page needs an operator key', remedy: 'Log out, and log in with one.' }} />
    </>
  );
}

/** A host's name, which is a link for those who may follow it. */
export function HostLink({ id }: { id: string }) {
  return <Id id={id} href={useSession().isOperator ? `/hosts/${encodeURIComponent(id)}` : undefined} />;
}

export function HostHealth({ host: { health, cordoned, drain } }: { host: Host }) {
  return (
    <span className="row">
      <StatusBadge status={health} tone={health === 'not_ready' || health === 'unknown' ? 'bad' : undefined} />
      {cordoned && health !== 'cordoned' && <StatusBadge status="cordoned" />}
      {drain?.state && <StatusBadge status={drain.state} tone={drain.state === 'overdue' ? 'bad' : undefined} />}
    </span>
  );
}

/** An amount against its limit, for a table's cell. A limit of 0 is none. */
export function Load({ label, used, limit, format }: { label: string; used: number; limit: number; format: (value: number) => string }) {
  return (
    <div className="load">
      <span className="small nowrap">
        {format(used)} {limit > 0 && <span className="muted">of {format(limit)}</span>}
      </span>
      {limit > 0 && <Meter label={label} value={used} max={limit} />}
    </div>
  );
}
