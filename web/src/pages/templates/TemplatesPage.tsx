import { useState } from 'react';
import { Link } from 'wouter';
import { useSession } from '../../api';
import {
  Badge,
  Button,
  Empty,
  Id,
  LinkButton,
  PagedTable,
  PageHeader,
  RelativeTime,
  SearchField,
  SelectField,
  StatusBadge,
  usePaged,
  type Column,
} from '../../components';
import { formatBytes, formatCpu } from '../../lib/format';
import { useDebounced, useParam } from '../../lib/hooks';
import { CreateSandboxDialog } from '../sandboxes/CreateSandboxDialog';
import { isUsable, listTemplates, sourceOf, templateHref, type Template } from './template';
import './templates.css';

const states = [
  ['', 'All states'],
  ['READY,PARTIALLY_READY', 'Ready'],
  ['CREATING', 'Building'],
  ['FAILED', 'Failed'],
  ['DELETING', 'Deleting'],
] as const;

function Name({ template: { template_id: id = '', alias, tenant, shared } }: { template: Template }) {
  return (
    <div className="row">
      {alias ? (
        <Link href={templateHref(id)} className="wrap">
          {alias}
        </Link>
      ) : (
        <Id id={id} href={templateHref(id)} short />
      )}
      {tenant && <Badge tone="info">{tenant}</Badge>}
      {shared && <Badge>Shared</Badge>}
    </div>
  );
}

const columns: Column<Template>[] = [
  { header: 'Template', cell: (template) => <Name template={template} /> },
  { header: 'State', cell: ({ status = '' }) => <StatusBadge status={status} /> },
  {
    header: 'Source',
    optional: true,
    cell: ({ image_info }) => (
      <span className="truncate template-source" title={image_info}>
        {sourceOf(image_info)}
      </span>
    ),
  },
  {
    header: 'Sandbox size',
    optional: true,
    cell: ({ resources }) =>
      resources && <span className="muted nowrap">{`${formatCpu(resources.milli_cpu)} · ${formatBytes(resources.mem_bytes)}`}</span>,
  },
  { header: 'Created', optional: true, cell: ({ created_at }) => <RelativeTime at={created_at} /> },
];

export default function TemplatesPage() {
  const { canWrite } = useSession();
  const [search, setSearch] = useParam('q');
  const [state, setState] = useParam('state');
  const [creatingFrom, setCreatingFrom] = useState<string>();
  const filter = { q: useDebounced(search.trim()) || undefined, status: state || undefined };
  const paged = usePaged(['templates', filter], async ({ signal, ...page }) => {
    const { data, next_cursor } = await listTemplates({ ...filter, ...page }, signal);
    return { rows: data, next: next_cursor };
  });

  const actions: Column<Template> = {
    header: 'Actions',
    hideHeader: true,
    align: 'right',
    cell: (template) =>
      isUsable(template) && (
        <Button small onClick={() => setCreatingFrom(template.template_id)}>
          Create sandbox
        </Button>
      ),
  };
  const build = canWrite && (
    <LinkButton variant="primary" icon="plus" href="/templates/new">
      Build template
    </LinkButton>
  );
  const empty =
    filter.q || filter.status ? (
      <Empty icon="search" title="No template matches" action={<LinkButton href="/templates">Clear the filters</LinkButton>} />
    ) : (
      <Empty icon="template" title="No templates yet">
        A template holds the files and settings that sandboxes start from. It is built from an image or a Dockerfile.
      </Empty>
    );

  return (
    <>
      <PageHeader title="Templates" actions={build} />
      <div className="toolbar">
        <SearchField label="Search templates" placeholder="Name, ID or image" value={search} onChange={setSearch} />
        <SelectField label="State" hideLabel options={states} value={state} onChange={setState} />
      </div>
      <PagedTable
        label="Templates"
        paged={paged}
        columns={canWrite ? [...columns, actions] : columns}
        rowKey={(template) => template.template_id ?? ''}
        empty={empty}
      />
      {creatingFrom && <CreateSandboxDialog template={creatingFrom} onClose={() => setCreatingFrom(undefined)} />}
    </>
  );
}
