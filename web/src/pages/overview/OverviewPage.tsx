import { keepPreviousData, useQuery } from '@tanstack/react-query';
import { body, master, useSession } from '../../api';
import { Async, PageHeader, Segmented } from '../../components';
import { useParam } from '../../lib/hooks';
import { Capacity } from './Capacity';
import { Creates } from './Creates';
import { Failures } from './Failures';
import { FirstSteps } from './FirstSteps';
import './overview.css';
import { Runs } from './Runs';

const windows = [
  ['900', '15m'],
  ['3600', '1h'],
  ['21600', '6h'],
  ['86400', '24h'],
] as const;

async function load(window: number, signal: AbortSignal) {
  const { stats } = await body(master.GET('/cube/stats', { params: { query: { window } }, signal }));
  if (stats.used.sandboxes + stats.creates.created + stats.creates.failed > 0) return { stats, unused: false };
  const { data } = await body(master.GET('/cube/sandbox/list', { params: { query: { all: true, limit: 1 } }, signal }));
  return { stats, unused: !data?.length };
}

export default function OverviewPage() {
  const { isOperator, tenant, cloud } = useSession();
  const [window, setWindow] = useParam('window', '3600');
  const query = useQuery({
    queryKey: ['stats', window],
    queryFn: ({ signal }) => load(Number(window), signal),
    refetchInterval: 5000,
    placeholderData: keepPreviousData,
  });
  return (
    <>
      <PageHeader
        title="Overview"
        description={isOperator ? 'All hosts and tenants.' : `Tenant ${tenant}.`}
        actions={!query.data?.unused && <Segmented<string> label="Period" value={window} options={windows} onChange={setWindow} />}
      />
      <Async query={query}>
        {({ stats, unused }) => (
          <>
            <Capacity stats={stats} />
            {unused ? <FirstSteps healthyHosts={stats.fleet?.healthy_hosts} /> : <Creates stats={stats} />}
            {cloud && <Runs period={Number(window)} />}
            {!unused && <Failures failures={stats.failures ?? []} />}
          </>
        )}
      </Async>
    </>
  );
}
