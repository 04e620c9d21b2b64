import type { Master } from '../api';
import { formatBytes, formatNumber, plural } from '../lib/format';
import { StatusBadge, type Tone } from './Badge';
import { Empty } from './States';
import { Table, type Column } from './Table';
import { RelativeTime } from './Values';

type Entry = Master['EgressEntry'];

const tones: Record<string, Tone> = { allowed: 'ok', blocked: 'bad', failed: 'warn' };

const columns: Column<Entry>[] = [
  { header: 'Destination', cell: ({ name, port }) => <span className="wrap mono">{port ? `${name}:${port}` : name}</span> },
  { header: 'Protocol', optional: true, cell: ({ protocol }) => protocol.toUpperCase() },
  {
    header: 'Verdict',
    cell: ({ verdict, reason, allow_out }) => (
      <div className="wrap">
        <StatusBadge status={verdict} tone={tones[verdict]} /> {allow_out ? <code>--allow-out {allow_out}</code> : reason}
      </div>
    ),
  },
  { header: 'Count', optional: true, align: 'right', cell: ({ count }) => formatNumber(count) },
  { header: 'Sent', optional: true, align: 'right', cell: ({ sent_bytes }) => formatBytes(sent_bytes) },
  { header: 'Received', optional: true, align: 'right', cell: ({ received_bytes }) => formatBytes(received_bytes) },
  { header: 'Secrets', optional: true, cell: ({ secrets }) => <span className="wrap">{secrets?.join(', ')}</span> },
  { header: 'Last', optional: true, align: 'right', cell: ({ last_at }) => <RelativeTime at={last_at} /> },
];

/** A sandbox's outbound traffic, latest first. The sandbox chose the names, so none is a link. */
export function EgressLog({ entries, dropped }: { entries: Entry[]; dropped: number }) {
  if (entries.length === 0) return <Empty title="No outgoing connections" />;
  return (
    <>
      <Table
        label="Egress log"
        columns={columns}
        rows={[...entries].reverse()}
        rowKey={(e) => [e.name, e.port, e.protocol, e.verdict, e.reason, e.allow_out, e.first_at].join(' ')}
      />
      {dropped > 0 && <p className="muted small">The log is full, and lacks {plural(dropped, 'event')}.</p>}
    </>
  );
}
