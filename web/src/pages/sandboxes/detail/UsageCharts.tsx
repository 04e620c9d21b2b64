import { Async, Card, Empty, Meter, Stat } from '../../../components';
import { TimeChart } from '../../../components/TimeChart';
import { formatBytes, formatCpu, formatNumber } from '../../../lib/format';
import type { Sample, UsageQuery } from './useUsage';

const formatCpus = (cpus: number) => String(Number(cpus.toFixed(2)));

function Charts({ samples }: { samples: Sample[] }) {
  const now = samples.at(-1)?.usage;
  if (!now) return null;
  const times = samples.map(({ time }) => time);
  return (
    <>
      <div className="columns">
        <Card title="CPU" actions={<span className="muted small">Limit {formatCpu(now.milli_cpu_limit)}</span>}>
          <TimeChart
            label="CPU use over time"
            times={times}
            series={[{ label: 'vCPUs in use', values: samples.map(({ cpus }) => cpus ?? null) }]}
            max={now.milli_cpu_limit / 1000}
            format={formatCpus}
            height={130}
          />
        </Card>
        <Card title="Memory" actions={<span className="muted small">Limit {formatBytes(now.mem_limit_bytes)}</span>}>
          <TimeChart
            label="Memory use over time"
            times={times}
            series={[{ label: 'In use', color: '--chart-2', values: samples.map(({ usage }) => usage?.mem_bytes ?? null) }]}
            max={now.mem_limit_bytes}
            ticks="binary"
            format={formatBytes}
            height={130}
          />
        </Card>
      </div>
      <div className="stats">
        <Stat label="Disk" value={formatBytes(now.disk_bytes)} note={`of ${formatBytes(now.disk_limit_bytes)}`}>
          <Meter label="Disk in use" value={now.disk_bytes} max={now.disk_limit_bytes} />
        </Stat>
        <Stat label="Received" value={formatBytes(now.rx_bytes)} note="over the network" />
        <Stat label="Sent" value={formatBytes(now.tx_bytes)} note="over the network" />
        <Stat label="Out-of-memory kills" value={formatNumber(now.oom_kills)} />
      </div>
    </>
  );
}

export function UsageCharts({ usage }: { usage: UsageQuery }) {
  const empty = (
    <Card>
      <Empty title="No usage yet">The host has not reported any for this sandbox.</Empty>
    </Card>
  );
  return (
    <Async query={usage} empty={empty}>
      {(samples) => <Charts samples={samples} />}
    </Async>
  );
}
