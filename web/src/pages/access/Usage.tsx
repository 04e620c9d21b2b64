import { keepPreviousData, useQuery } from '@tanstack/react-query';
import { body, master, useSession, type Master } from '../../api';
import { Async, Card, Empty, Meter, SelectField, Stat, Table, type Column } from '../../components';
import { useParam } from '../../lib/hooks';
import { holdings } from './quota';
import { ranges, startOf } from './range';

type Row = Master['TenantUsage'];

const twoPlaces = new Intl.NumberFormat('en', { minimumFractionDigits: 2, maximumFractionDigits: 2 });
const hours = (seconds: number) => (seconds > 0 && seconds < 18 ? '< 0.01' : twoPlaces.format(seconds / 3600));

const columns: Column<Row>[] = [
  { header: 'Tenant', cell: (row) => row.tenant },
  { header: 'Sandbox hours', align: 'right', cell: (row) => hours(row.sandbox_seconds) },
  { header: 'vCPU hours', align: 'right', cell: (row) => hours(row.cpu_seconds) },
  { header: 'Memory GiB hours', align: 'right', cell: (row) => hours(row.memory_gib_seconds) },
  { header: 'Disk GiB hours', align: 'right', cell: (row) => hours(row.disk_gib_seconds) },
];

/** What the tenants hold now. Only a single tenant has a quota to compare that with. */
function Holdings({ rows }: { rows: Row[] }) {
  return (
    <div className="stats">
      {holdings.map(({ name, label, format }) => {
        const used = rows.reduce((sum, row) => sum + (row.current[name] ?? 0), 0);
        const limit = rows.length === 1 ? (rows[0]?.quota[name] ?? 0) : 0;
        if (name === 'gpus' && used + limit === 0) return null;
        return (
          <Stat
            key={name}
            label={`${label} now`}
            value={format(used)}
            note={rows.length > 1 ? 'All tenants' : limit > 0 ? `of a quota of ${format(limit)}` : 'No quota'}
          >
            {limit > 0 && <Meter label={`${label} quota`} value={used} max={limit} />}
          </Stat>
        );
      })}
    </div>
  );
}

export function Usage() {
  const { isOperator } = useSession();
  const [range, setRange] = useParam('hours', '720');
  const query = useQuery({
    queryKey: ['usage', range],
    queryFn: async ({ signal }) => (await body(master.GET('/cube/usage', { params: { query: { from: startOf(range) } }, signal }))).data,
    placeholderData: keepPreviousData,
    refetchInterval: 15_000,
  });
  return (
    <Async query={query} empty={<Empty title="No usage" />}>
      {(rows) => (
        <>
          <Holdings rows={rows} />
          <Card
            title={isOperator ? 'Running time by tenant' : 'Running time'}
            flush
            actions={<SelectField label="Period" hideLabel options={ranges} value={range} onChange={setRange} />}
          >
            <Table label="Usage" columns={columns} rows={rows.toSorted((a, b) => b.cpu_seconds - a.cpu_seconds)} rowKey={(row) => row.tenant} />
          </Card>
          <p className="muted small">
            Time counts while a sandbox runs, multiplied by its size and not by its load. “paddock usage” reports any range of dates.
          </p>
        </>
      )}
    </Async>
  );
}
