import type { ComponentProps, ReactNode } from 'react';
import { Link } from 'wouter';
import { Icon, type IconName } from './Icon';

interface Look {
  variant?: 'primary' | 'danger' | 'ghost';
  small?: boolean;
  icon?: IconName;
}

const classes = ({ variant, small }: Look, children: ReactNode) =>
  ['button', variant, small && 'small', !children && 'icon-only'].filter(Boolean).join(' ');

/** A button without children needs an aria-label. A busy one ignores clicks but keeps the focus. */
export function Button({ variant, small, icon, busy, children, onClick, ...rest }: Look & ComponentProps<'button'> & { busy?: boolean }) {
  return (
    <button
      type="button"
      className={classes({ variant, small }, children)}
      title={rest['aria-label']}
      aria-disabled={busy || undefined}
      onClick={busy ? (event) => event.preventDefault() : onClick}
      {...rest}
    >
      {busy ? <span className="spinner" /> : icon && <Icon name={icon} />}
      {children}
    </button>
  );
}

/** A link to a page of the console that looks like a button. */
export function LinkButton({ href, icon, children, ...look }: Look & { href: string; children: ReactNode }) {
  return (
    <Link href={href} className={classes(look, children)}>
      {icon && <Icon name={icon} />}
      {children}
    </Link>
  );
}
