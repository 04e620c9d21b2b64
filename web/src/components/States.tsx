import type { UseQueryResult } from '@tanstack/react-query';
import type { ReactNode } from 'react';
import { faultOf, hasStatus, type Fault } from '../api/errors';
import { capitalize } from '../lib/format';
import { reveal } from '../lib/reveal';
import type { Tone } from './Badge';
import { Button } from './Button';
import { Icon, type IconName } from './Icon';

export function Loading({ label = 'Loading' }: { label?: string }) {
  return (
    <div className="state loading" role="status">
      <span className="spinner" />
      <span className="muted">{label}…</span>
    </div>
  );
}

export function Empty({ title, icon, children, action }: { title: string; icon?: IconName; children?: ReactNode; action?: ReactNode }) {
  return (
    <div className="state">
      {icon && <Icon name={icon} />}
      <strong>{title}</strong>
      {children && <div className="muted">{children}</div>}
      {action && <div className="row">{action}</div>}
    </div>
  );
}

export function Notice({ tone = 'info', children }: { tone?: Tone; children: ReactNode }) {
  return <div className={`notice tone-${tone}`}>{children}</div>;
}

/** The server's messages put commands between backquotes. */
const prose = (text: string) =>
  reveal(text)
    .split(/`([^`]+)`/)
    .map((part, index) => (index % 2 ? <code key={index}>{part}</code> : part));

/** The message without the route that failed. If that leaves only the code, the cause says more. */
function headline({ code, message, cause }: Fault): string {
  const text = message.replace(/^(GET|POST|PUT|DELETE) \/\S*: /, '');
  return text === code && cause ? cause : text;
}

/** Shows a thrown error or an API's fault object, with its cause and remedy. */
export function ErrorBox({ error, onRetry, children }: { error: unknown; onRetry?: () => void; children?: ReactNode }) {
  const fault = faultOf(error);
  const { code, cause, remedy } = fault;
  const message = headline(fault);
  return (
    <div className="notice error tone-bad" role="alert">
      <Icon name="alert" />
      <div>
        <strong>{prose(/^[a-z]+ /.test(message) ? capitalize(message) : message)}</strong>
        {cause && cause !== message && (
          <p>
            <b>Cause:</b> {prose(cause)}
          </p>
        )}
        {remedy && (
          <p>
            <b>Remedy:</b> {prose(remedy)}
          </p>
        )}
        {children}
        {code && <code className="muted">{code}</code>}
      </div>
      {onRetry && (
        <Button small onClick={onRetry}>
          Try again
        </Button>
      )}
    </div>
  );
}

interface AsyncProps<T> {
  query: UseQueryResult<T>;
  /** Shown instead of the children if the data is an empty array, or if isEmpty says so. */
  empty?: ReactNode;
  isEmpty?: (data: T) => boolean;
  children: (data: T) => ReactNode;
}

/** Renders a query's loading, error, empty or loaded state. A failed refresh keeps the data, unless it is gone or forbidden. */
export function Async<T>({ query, empty, isEmpty = (data) => Array.isArray(data) && data.length === 0, children }: AsyncProps<T>) {
  const { data, error } = query;
  const failure = error && <ErrorBox error={error} onRetry={() => void query.refetch()} />;
  if (data === undefined || hasStatus(error, 403, 404)) return failure ?? <Loading />;
  return (
    <>
      {failure}
      {empty && isEmpty(data) ? empty : children(data)}
    </>
  );
}
