import { useEffect, useState } from 'react';
import { Link } from 'wouter';
import { formatRelative } from '../lib/format';
import { useNow } from '../lib/hooks';
import { Button } from './Button';
import { toastError } from './Toast';

/** A time as "5m ago" or "in 2h", with the exact time as its tooltip. */
export function RelativeTime({ at }: { at: string | number | null | undefined }) {
  useNow();
  const date = new Date(at ?? NaN);
  if (!(date.getTime() > 0)) return <span className="muted">–</span>;
  return (
    <time dateTime={date.toISOString()} title={date.toLocaleString()}>
      {formatRelative(date.getTime() - Date.now())}
    </time>
  );
}

async function copy(text: string, near: HTMLElement) {
  if (isSecureContext) return navigator.clipboard.writeText(text);
  // Plain HTTP has no clipboard API. The field goes beside the button, since a modal dialog makes the rest inert.
  const field = Object.assign(document.createElement('textarea'), { value: text, className: 'visually-hidden' });
  near.after(field);
  field.select();
  const copied = document.execCommand('copy');
  field.remove();
  near.focus();
  if (!copied) throw new Error('The browser did not allow copying');
}

export function CopyButton({ text, label = 'Copy' }: { text: string; label?: string }) {
  const [copied, setCopied] = useState(false);
  useEffect(() => {
    if (!copied) return;
    const timer = setTimeout(() => setCopied(false), 1500);
    return () => clearTimeout(timer);
  }, [copied]);
  return (
    <Button
      variant="ghost"
      small
      icon={copied ? 'check' : 'copy'}
      aria-label={copied ? 'Copied' : label}
      onClick={(event) => void copy(text, event.currentTarget).then(() => setCopied(true), toastError)}
    />
  );
}

/** An identifier. `short` leaves out its middle, `href` links it, and `copy` adds a button. */
export function Id({ id, href, short, copy }: { id: string; href?: string; short?: boolean; copy?: boolean }) {
  // IDs begin with their creation time, so only the end tells neighbors apart.
  const shown = short && id.length > 20 ? `${id.slice(0, 4)}…${id.slice(-8)}` : id;
  const text = <code title={shown === id ? undefined : id}>{shown}</code>;
  return (
    <span className={short ? 'id nowrap' : 'id'}>
      {href ? <Link href={href}>{text}</Link> : text}
      {copy && <CopyButton text={id} label="Copy ID" />}
    </span>
  );
}

/** A command or a secret, with a button that copies it. */
export function Snippet({ text }: { text: string }) {
  return (
    <div className="snippet">
      <pre>{text}</pre>
      <CopyButton text={text} />
    </div>
  );
}
