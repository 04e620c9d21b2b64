import { useSession, type Master } from '../../../api';
import { Card, Facts, Id, RelativeTime } from '../../../components';
import { andGpus, formatBytes, formatCpu } from '../../../lib/format';
import { TemplateLink } from '../../templates/TemplateLink';
import { Durability } from '../Durability';
import { Labels, RunLink, runOf } from '../Labels';
import { hasEnded, isPaused, isRunning, type Sandbox } from '../sandbox';
import { IncidentsCard } from './IncidentsCard';
import { TimersCard } from './TimersCard';
import { UsageCharts } from './UsageCharts';
import type { UsageQuery } from './useUsage';

function StartExit({ exit }: { exit: Master['StartExit'] }) {
  return (
    <>
      {exit.signal ? `Killed by ${exit.signal}` : `Exited with status ${exit.exit_code}`}
      {exit.ended_at && (
        <span className="muted">
          {' · '}
          <RelativeTime at={exit.ended_at} />
        </span>
      )}
    </>
  );
}

export function OverviewTab({ sandbox, usage }: { sandbox: Sandbox; usage: UsageQuery }) {
  const { isOperator } = useSession();
  const { host_id: host, labels = {} } = sandbox;
  return (
    <>
      <IncidentsCard id={sandbox.sandbox_id} />
      <div className="columns">
        <Card title="Details">
          <Facts
            items={[
              ['ID', sandbox.name && <Id id={sandbox.sandbox_id} />],
              ['Template', <TemplateLink id={sandbox.template_id} />],
              ['From snapshot', sandbox.snapshot_id && <Id id={sandbox.snapshot_id} />],
              ['Tenant', sandbox.tenant],
              ['Host', host && <Id id={host} href={isOperator ? `/hosts/${encodeURIComponent(host)}` : undefined} />],
              ['Address', sandbox.sandbox_ip && <code>{sandbox.sandbox_ip}</code>],
              ['Driver', sandbox.driver],
              [
                'Size',
                `${formatCpu(sandbox.milli_cpu)} · ${formatBytes(sandbox.mem_bytes)} memory · ${formatBytes(sandbox.disk_bytes)} disk${andGpus(sandbox.gpus)}`,
              ],
              ['Saved state', isPaused(sandbox) && `${formatBytes(sandbox.kept_bytes ?? 0)}, ${sandbox.memory ? 'files and memory' : 'files only'}`],
              ['Durability', !hasEnded(sandbox) && <Durability copy={sandbox.durable} />],
              ['Drain', sandbox.moving && 'Moving to another host, where it will continue'],
              ['Start command', sandbox.start_exit && <StartExit exit={sandbox.start_exit} />],
              [
                'Volumes',
                sandbox.named_volumes
                  ?.map(({ name, path, version }) => `${name} ${path ? `at ${path}` : 'as a recording'}${version ? ` (read-only, ${version})` : ''}`)
                  .join(', '),
              ],
              ['Used by', runOf(sandbox) && <RunLink sandbox={sandbox} />],
              ['Labels', Object.keys(labels).length > 0 && <Labels labels={labels} />],
            ]}
          />
        </Card>
        <TimersCard sandbox={sandbox} />
      </div>
      {isRunning(sandbox) && <UsageCharts usage={usage} />}
    </>
  );
}
