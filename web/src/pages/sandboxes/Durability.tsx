import type { Master } from '../../api';
import { Badge, RelativeTime, type Tone } from '../../components';

const states: Record<string, [string, Tone] | undefined> = {
  DURABLE: ['Durable', 'ok'],
  OUTDATED: ['Older copy', 'neutral'],
  PENDING: ['Uploading', 'info'],
  FAILED: ['Not durable', 'bad'],
};

export const isDurable = (copy?: Master['Durability']) => copy?.status === 'DURABLE';

/** Whether saved state outlives its host, and as of when. */
export function Durability({ copy }: { copy?: Master['Durability'] }) {
  if (!copy) return <span className="muted">On its host only</span>;
  const [label, tone] = states[copy.status] ?? [copy.status, 'neutral'];
  return (
    <span className="wrap">
      <Badge tone={tone}>{label}</Badge>{' '}
      {copy.as_of && (
        <span className="muted">
          stored as of <RelativeTime at={copy.as_of} />
        </span>
      )}{' '}
      {copy.reason}
    </span>
  );
}
