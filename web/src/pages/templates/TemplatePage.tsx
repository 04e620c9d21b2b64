import { useQuery } from '@tanstack/react-query';
import { useState } from 'react';
import { Link, useParams } from 'wouter';
import { body, master, useSession } from '../../api';
import { Async, Button, Card, Facts, Id, LinkButton, Notice, PageHeader, RelativeTime, StatusBadge } from '../../components';
import { formatBytes, formatCpu } from '../../lib/format';
import { CreateSandboxDialog } from '../sandboxes/CreateSandboxDialog';
import { DeleteDialog } from './DeleteDialog';
import { RedoDialog } from './RedoDialog';
import { Replicas } from './Replicas';
import { isUsable, jobHref, sourceOf, templateName, useCanChange, type Template } from './template';
import './templates.css';

function Actions({ template }: { template: Template }) {
  const id = template.template_id ?? '';
  const { canWrite } = useSession();
  const canChange = useCanChange()(template);
  const [dialog, setDialog] = useState<'create' | 'redo' | 'delete'>();
  const close = () => setDialog(undefined);
  return (
    <>
      <LinkButton icon="sandbox" href={`/sandboxes?template=${encodeURIComponent(id)}`}>
        View sandboxes
      </LinkButton>
      {canChange && template.status !== 'DELETING' && (
        <>
          <Button onClick={() => setDialog('redo')}>Redo</Button>
          <Button variant="danger" icon="trash" onClick={() => setDialog('delete')}>
            Delete
          </Button>
        </>
      )}
      {canWrite && isUsable(template) && (
        <Button variant="primary" icon="plus" onClick={() => setDialog('create')}>
          Create sandbox
        </Button>
      )}
      {dialog === 'create' && <CreateSandboxDialog template={id} onClose={close} />}
      {dialog === 'redo' && <RedoDialog template={template} onClose={close} />}
      {dialog === 'delete' && <DeleteDialog template={template} onClose={close} />}
    </>
  );
}

function Detail({ template }: { template: Template }) {
  const { job_id: job, resources, pending_hosts: pending = [] } = template;
  const log = job && <Link href={jobHref(job)}>See the build</Link>;
  return (
    <>
      {template.last_error && (
        <Notice tone={isUsable(template) ? 'warn' : 'bad'}>
          <p className="message">{template.last_error}</p>
          {log}
        </Notice>
      )}
      {template.status === 'CREATING' && <Notice>This template is being built. {log}</Notice>}
      {pending.length > 0 && (
        <Notice tone="warn">
          The deletion is waiting for these hosts: {pending.map(({ node_id, reason }) => (reason ? `${node_id} (${reason})` : node_id)).join(', ')}
        </Notice>
      )}
      <div className="columns">
        <Card title="Details">
          <Facts
            items={[
              ['ID', <Id id={template.template_id ?? ''} copy />],
              ['Source', sourceOf(template.image_info)],
              ['Digest', template.image_info?.includes('@') && <code>{template.image_info.split('@').at(-1)}</code>],
              ['Tenant', template.tenant],
              ['Shared', template.shared && 'With all tenants'],
              ['Created', <RelativeTime at={template.created_at} />],
              ['Build', job && <Id id={job} href={jobHref(job)} />],
            ]}
          />
        </Card>
        <Card title="Each sandbox">
          <Facts
            items={[
              ['CPU', resources && formatCpu(resources.milli_cpu)],
              ['Memory', resources && formatBytes(resources.mem_bytes)],
              ['Writable disk', resources && formatBytes(resources.disk_bytes)],
              ['GPUs', resources?.gpu && [resources.gpu.count, resources.gpu.types?.join(' or ')].filter(Boolean).join(' × ')],
              ['Driver', template.driver || "The host's default"],
              ['Distribution', template.distribution === 'on_demand' ? 'On demand: hosts fetch it at first use' : 'Eager: hosts keep a copy'],
              ['Instance type', template.instance_type],
            ]}
          />
        </Card>
      </div>
      {job && <Replicas replicas={template.replicas ?? []} />}
    </>
  );
}

export default function TemplatePage() {
  const { id } = useParams<{ id: string }>();
  const query = useQuery({
    queryKey: ['template', id],
    queryFn: async ({ signal }): Promise<Template> =>
      (await body(master.GET('/cube/template', { params: { query: { template_id: id } }, signal }))) as Template,
  });
  const template = query.data;
  return (
    <>
      <PageHeader
        title={template ? templateName(template) : id}
        crumbs={[{ label: 'Templates', href: '/templates' }]}
        meta={template && <StatusBadge status={template.status ?? ''} />}
        actions={template && <Actions key={id} template={template} />}
      />
      <Async query={query}>{(loaded) => <Detail template={loaded} />}</Async>
    </>
  );
}
