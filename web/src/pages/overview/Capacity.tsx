import { Link } from 'wouter';
import type { Master } from '../../api';
import { Meter, Stat } from '../../components';
import { formatBytes, formatCpu, formatNumber } from '../../lib/format';

const resources = [
  { label: 'CPU', field: 'milli_cpu', format: formatCpu },
  { label: 'Memory', field: 'mem_bytes', format: formatBytes },
  { label: 'Disk', field: 'disk_bytes', format: formatBytes },
  { label: 'GPUs', field: 'gpus', format: formatNumber },
] as const;

/** What is allocated: of the fleet for an operator, and of the quota for a tenant. */
export function Capacity({ stats }: { stats: Master['Stats'] }) {
  const { fleet, sandboxes } = stats;
  const used = fleet?.allocated ?? stats.used;
  const limit = fleet?.allocatable ?? stats.quota;
  const unhealthy = fleet ? fleet.hosts - fleet.healthy_hosts : 0;
  return (
    <div className="stats">
      <Stat
        label="Running sandboxes"
        value={<Link href="/sandboxes?state=RUNNING">{formatNumber(sandboxes.RUNNING ?? 0)}</Link>}
        note={`${formatNumber(sandboxes.PAUSED ?? 0)} paused`}
      />
      {fleet && (
        <Stat
          label="Healthy hosts"
          value={<Link href="/hosts">{formatNumber(fleet.healthy_hosts)}</Link>}
          note={unhealthy > 0 ? <b className="attention">{unhealthy} not healthy</b> : `of ${formatNumber(fleet.hosts)}`}
        />
      )}
      {resources.map(({ label, field, format }) => {
        const [value, max] = [used[field] ?? 0, limit[field] ?? 0];
        if (field === 'gpus' && value + max === 0) return null;
        return (
          <Stat
            key={field}
            label={`${label} allocated`}
            value={format(value)}
            note={max > 0 ? `of ${format(max)}${fleet ? '' : ' quota'}` : !fleet && 'No quota'}
          >
            {max > 0 && <Meter label={label} value={value} max={max} />}
          </Stat>
        );
      })}
    </div>
  );
}
