import type { Master } from '../../api';
import { Card } from '../../components';
import { TimeChart } from '../../components/TimeChart';
import { formatDuration, formatNumber } from '../../lib/format';

export function Creates({ stats }: { stats: Master['Stats'] }) {
  const { creates, series, step_seconds: step } = stats;
  const times = series.map(({ at }) => Date.parse(at) / 1000);
  const perMinute = (field: 'created' | 'failed') => series.map((point) => (point[field] * 60) / step);
  const latency = (field: 'p50_ms' | 'p95_ms') => series.map((point) => point[field] || null);
  return (
    <div className="columns">
      <Card
        title="Creates per minute"
        actions={
          <span className="muted">
            {formatNumber(creates.created)} requested, {formatNumber(creates.failed)} failed
          </span>
        }
      >
        <TimeChart
          label="Requested and failed creates per minute"
          times={times}
          bars
          ticks={step > 60 ? undefined : 'integer'}
          format={(rate) => rate.toLocaleString('en', { maximumFractionDigits: 2 })}
          series={[
            { label: 'Requested', values: perMinute('created') },
            { label: 'Failed', values: perMinute('failed'), color: '--bad' },
          ]}
        />
      </Card>
      <Card
        title="Create latency"
        actions={
          creates.p50_ms > 0 && (
            <span className="muted">
              Median {formatDuration(creates.p50_ms)}, p95 {formatDuration(creates.p95_ms)}
            </span>
          )
        }
      >
        <TimeChart
          label="Median and 95th percentile of the time to create a sandbox"
          times={times}
          ticks="integer"
          format={formatDuration}
          series={[
            { label: 'Median', values: latency('p50_ms') },
            { label: 'p95', values: latency('p95_ms') },
          ]}
        />
      </Card>
    </div>
  );
}
