import { memo } from 'react';
import { Badge, Icon, RelativeTime } from '../../components';
import { Revealed } from './code/Code';
import { Prose } from './Prose';
import { ToolCall } from './ToolCall';
import type { Item, Step } from './transcript';

function Plan({ steps }: { steps: Step[] }) {
  return (
    <div className="plan">
      <div className="row between">
        <b>Plan</b>
        <span className="muted small">
          {steps.filter(({ status }) => status === 'completed').length} of {steps.length} done
        </span>
      </div>
      <ol aria-label="The agent’s plan">
        {steps.map(({ text, status }, i) => (
          <li key={i}>
            <span className={status === 'completed' ? 'tool-done' : 'muted'} role="img" aria-label={status === 'completed' ? 'Done' : 'Not done'}>
              <Icon name={status === 'completed' ? 'check' : 'circle'} />
            </span>
            <span className={status === 'completed' ? 'grow muted' : 'grow'}>
              <Revealed text={text} />
            </span>
            {status === 'in_progress' && <Badge tone="info">In progress</Badge>}
            {status === 'cancelled' && <Badge>Cancelled</Badge>}
          </li>
        ))}
      </ol>
    </div>
  );
}

/** One item of a thread. `live`: the run has not ended. `busy`: a turn is in progress. */
export const ThreadItem = memo(function ThreadItem({ item, live, busy }: { item: Item; live: boolean; busy: boolean }) {
  switch (item.type) {
    case 'user':
      return (
        <div className="message user">
          <div className="row muted small">
            <b>User</b>
            <RelativeTime at={item.at} />
            {!item.delivered && (live ? busy && <Badge tone="info">Queued</Badge> : <Badge tone="warn">Not delivered</Badge>)}
          </div>
          <p>
            <Revealed text={item.text} />
          </p>
        </div>
      );
    case 'agent':
      return (
        <div className="message agent">
          <span className="visually-hidden">Agent: </span>
          <Prose text={item.text} />
        </div>
      );
    case 'thought':
      return (
        <details className="thought muted">
          <summary>Thinking</summary>
          <Prose text={item.text} />
        </details>
      );
    case 'tool':
      return <ToolCall call={item} live={live} />;
    case 'plan':
      return <Plan steps={item.steps} />;
    case 'warning':
      return (
        <p className="small wrap">
          <Badge tone="warn">Warning</Badge> <Revealed text={item.text} />
        </p>
      );
    case 'note':
      return (
        <p className="thread-note muted small">
          <Revealed text={item.text} />
        </p>
      );
  }
});
