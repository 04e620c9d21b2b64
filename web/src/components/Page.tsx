import type { ReactNode } from 'react';
import { Link } from 'wouter';
import { useTitle } from '../lib/hooks';

interface PageHeaderProps {
  title: string;
  /** The pages above this one. */
  crumbs?: { label: string; href: string }[];
  /** Shown beside the title, such as a status badge. */
  meta?: ReactNode;
  description?: ReactNode;
  actions?: ReactNode;
}

/** The page's heading, which also names the browser tab. */
export function PageHeader({ title, crumbs, meta, description, actions }: PageHeaderProps) {
  useTitle(title);
  return (
    <div className="page-header">
      <div>
        {crumbs && (
          <nav className="crumbs" aria-label="Breadcrumb">
            {crumbs.map(({ label, href }) => (
              <Link key={href} href={href}>
                {label}
              </Link>
            ))}
          </nav>
        )}
        <div className="row">
          <h1>{title}</h1>
          {meta}
        </div>
        {description && <div className="muted">{description}</div>}
      </div>
      {actions && <div className="row">{actions}</div>}
    </div>
  );
}

/** A titled panel. `flush` removes the padding, for a table. */
export function Card({ title, actions, flush, children }: { title?: string; actions?: ReactNode; flush?: boolean; children: ReactNode }) {
  return (
    <section className={flush ? 'card flush' : 'card'}>
      {title && (
        <div className="card-header">
          <h2>{title}</h2>
          {actions && <div className="row">{actions}</div>}
        </div>
      )}
      <div className="card-body">{children}</div>
    </section>
  );
}

/** Names and values. Items without a value are left out. */
export function Facts({ items }: { items: [name: string, value: ReactNode][] }) {
  return (
    <dl className="facts">
      {items
        .filter(([, value]) => Boolean(value) || value === 0)
        .map(([name, value]) => (
          <div key={name}>
            <dt>{name}</dt>
            <dd>{value}</dd>
          </div>
        ))}
    </dl>
  );
}

/** A headline figure. Put several in a div of the class "stats". */
export function Stat({ label, value, note, children }: { label: string; value: ReactNode; note?: ReactNode; children?: ReactNode }) {
  return (
    <div className="card stat" role="group" aria-label={label}>
      <span className="muted">{label}</span>
      <strong>{value}</strong>
      {children}
      {note && <span className="muted small">{note}</span>}
    </div>
  );
}

/** A bar that changes color as it fills. */
export function Meter({ label, value, max }: { label: string; value: number; max: number }) {
  const percent = max > 0 ? Math.min((100 * value) / max, 100) : 0;
  const tone = percent >= 95 ? 'bad' : percent >= 80 ? 'warn' : 'info';
  return (
    <span className={`meter tone-${tone}`} role="meter" aria-label={label} aria-valuenow={Math.round(percent)} aria-valuemin={0} aria-valuemax={100}>
      <span style={{ width: `${percent}%` }} />
    </span>
  );
}
