import { keepPreviousData, useQuery } from '@tanstack/react-query';
import { useState } from 'react';
import { Link, useSearch } from 'wouter';
import { body, master, type Master } from '../../api';
import { Async, Card, Empty, Id, PageHeader, RelativeTime, Table, TextField, type Column } from '../../components';
import { useDebounced, useParam } from '../../lib/hooks';
import { Explanation } from './Explanation';
import { OperatorOnly } from './parts';
import { TemplateField, useTemplateNames } from './TemplateField';

const words = (text: string | null) => (text ?? '').split(/[\s,]+/).filter(Boolean);

/** The create request that the page's query string describes. */
function requestOf(params: URLSearchParams, template: string): Master['SandboxCreateRequest'] {
  const given = (name: string) => params.get(name)?.trim() || undefined;
  const [cpu, memory, hosts] = [given('cpu'), given('memory'), words(params.get('hosts'))];
  const required = words(params.get('labels')).map((label) => {
    const [key = '', ...value] = label.split('=');
    return value.length > 0 ? { key, operator: 'In', values: [value.join('=')] } : { key, operator: 'Exists' };
  });
  return {
    template_id: given('template') ?? template,
    instance_type: given('type'),
    driver: given('driver'),
    distribution_scope: hosts.length > 0 ? hosts : undefined,
    affinity: required.length > 0 ? { required: [required] } : undefined,
    containers: (cpu ?? memory) ? [{ resources: { cpu: cpu && `${Math.round(Number(cpu) * 1000)}m`, mem: memory && `${memory}Mi` } }] : undefined,
  };
}

function useField(name: string) {
  const [value, onChange] = useParam(name);
  return { value, onChange };
}

function DryRun() {
  const template = useTemplateNames()[0] ?? '';
  const params = new URLSearchParams(useDebounced(useSearch(), 300));
  const request = requestOf(params, template);
  // One seed for the page, so that a tie is not broken differently at each refresh.
  const [ownSeed] = useState(() => String(Math.floor(Math.random() * 1e6)));
  const seed = params.get('seed') ?? ownSeed;
  const query = useQuery({
    queryKey: ['dry-run', request, seed],
    queryFn: ({ signal }) => body(master.POST('/cube/schedule', { params: { query: { seed, limit: 200 } }, body: request, signal })),
    enabled: request.template_id !== '',
    placeholderData: keepPreviousData,
    refetchInterval: 3000,
  });
  return (
    <>
      <Card>
        <div className="fields dry-run">
          <TemplateField placeholder={template} {...useField('template')} />
          <TextField label="vCPU" type="number" min={0} step="any" placeholder="Default" {...useField('cpu')} />
          <TextField label="Memory (MiB)" type="number" min={0} placeholder="Default" {...useField('memory')} />
          <TextField label="Instance type" placeholder="Default" {...useField('type')} />
          <TextField label="Driver" placeholder="Default" {...useField('driver')} />
          <TextField label="Only on hosts" placeholder="Any" {...useField('hosts')} />
          <TextField label="Required labels" placeholder="key=value" {...useField('labels')} />
        </div>
      </Card>
      {request.template_id === '' ? (
        <div className="card">
          <Empty icon="placement" title="Name a template">
            A request starts from a template that is ready. <Link href="/templates">See the templates.</Link>
          </Empty>
        </div>
      ) : (
        <Async query={query}>{(answer) => <Explanation {...answer} />}</Async>
      )}
    </>
  );
}

const columns: Column<Master['CreateFailure']>[] = [
  { header: 'Sandbox', cell: ({ sandbox_id }) => <Id id={sandbox_id} short href={`/placement/${sandbox_id}`} /> },
  { header: 'Reason', cell: ({ reason }) => <span className="reason">{reason}</span> },
  { header: 'When', align: 'right', cell: ({ at }) => <RelativeTime at={at} /> },
];

function Failures() {
  const query = useQuery({
    queryKey: ['failed-creates'],
    queryFn: async ({ signal }) => (await body(master.GET('/cube/stats', { params: { query: { window: 3600 } }, signal }))).stats.failures,
    refetchInterval: 10_000,
  });
  return (
    <Card title="Creates that failed in the last hour" flush>
      <Async query={query} empty={<Empty icon="check" title="None" />}>
        {(rows) => <Table label="Failed creates" columns={columns} rows={rows} rowKey={({ sandbox_id }) => sandbox_id} />}
      </Async>
    </Card>
  );
}

export default function PlacementPage() {
  return (
    <OperatorOnly title="Placement">
      <PageHeader
        title="Placement"
        description="Describe a sandbox to see where the scheduler would put it now, and why. Nothing is reserved or created."
      />
      <DryRun />
      <Failures />
    </OperatorOnly>
  );
}
