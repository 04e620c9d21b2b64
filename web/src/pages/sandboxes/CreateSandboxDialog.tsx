import { useState } from 'react';
import { Link, useLocation } from 'wouter';
import { body, faultOf, master, useAction, useSession, type Master } from '../../api';
import { Async, Checkbox, Dialog, Empty, Form, LinkButton, Loading, SelectField, TextArea, TextField, toastError } from '../../components';
import { andGpus, formatBytes, formatCpu, plural } from '../../lib/format';
import { parseList, parsePairs, parsePorts } from '../../lib/parse';
import { useFields } from '../../lib/useFields';
import { isUsable, templateName, useTemplates, type Template } from '../templates/template';
import { SecretFields, VolumeFields, type Injection, type Mount } from './AttachmentFields';
import { createdIds, sandboxHref } from './sandbox';
import './sandboxes.css';
import { TimeoutFields, timeoutForm, timeoutRequest } from './TimeoutFields';

const sizeForm = { cpu: '', memory: '', disk: '' };
const blank = {
  template: '',
  count: '1',
  name: '',
  labels: '',
  environment: '',
  ports: '',
  internet: '',
  allow: '',
  private: '',
  gpus: '',
  ...sizeForm,
  ...timeoutForm(),
};

const internetChoices = [
  ['', 'As in the template'],
  ['allow', 'Allowed'],
  ['block', 'Blocked'],
] as const;

/** A warning stays until the user dismisses it. */
function showWarnings<Body extends { warnings?: string[] }>(response: Body): Body {
  if (response.warnings?.length) toastError({ code: '', message: 'Created with a warning', cause: response.warnings.join('; ') });
  return response;
}

async function create(fields: typeof blank, mounts: Mount[], injections: Injection[]): Promise<string[]> {
  const [cpu, mem, disk] = [fields.cpu, fields.memory, fields.disk].map((text) => text.trim() || undefined);
  const gpu = fields.gpus ? { count: Number(fields.gpus) } : undefined;
  const request: Master['SandboxCreateRequest'] = {
    template_id: fields.template,
    ...timeoutRequest(fields),
    labels: parsePairs(fields.labels, 'Labels'),
    create_time_env_vars: parsePairs(fields.environment, 'Environment'),
    exposed_ports: parsePorts(fields.ports),
    containers: (cpu ?? mem ?? gpu) ? [{ resources: { cpu, mem, gpu } }] : undefined,
    writable_layer_size: disk,
    named_volumes: mounts.map((mount) => ({ ...mount, path: mount.path.trim() })),
    cube_network_config: {
      inject:
        injections.length > 0 ? injections.map(({ domain, header, value }) => ({ domain: domain.trim(), header: header.trim(), value })) : undefined,
      allowInternetAccess: fields.internet ? fields.internet === 'allow' : undefined,
      allowOut: parseList(fields.allow),
      allowPublicTraffic: fields.private ? false : undefined,
    },
  };
  const count = Number(fields.count);
  if (count > 1) return createdIds(showWarnings(await body(master.POST('/cube/sandbox/batch', { body: { ...request, count } }))));
  const name = fields.name.trim() || undefined;
  return [showWarnings(await body(master.POST('/cube/sandbox', { body: { ...request, name } }))).sandbox_id ?? ''];
}

function CreateForm({ templates, initial, onClose }: { templates: Template[]; initial: string; onClose: () => void }) {
  const { isOperator, tenant, grants } = useSession();
  const [, navigate] = useLocation();
  const chosen = templates.find((each) => each.template_id === initial) ?? templates.find((each) => each.alias === initial) ?? templates[0];
  const [fields, bind] = useFields({ ...blank, template: chosen?.template_id ?? '' });
  const [mounts, setMounts] = useState<Mount[]>([]);
  const [injections, setInjections] = useState<Injection[]>([]);
  const action = useAction(() => create(fields, mounts, injections), {
    inline: true,
    done: (ids) => `Created ${plural(ids.length, 'sandbox', 'sandboxes')}`,
  });
  const show = ([first, second]: string[]) => {
    onClose();
    navigate(first && !second ? sandboxHref(first) : '/sandboxes');
  };
  const size = templates.find((each) => each.template_id === fields.template)?.resources;
  const unplaced = action.error && ['no_host', 'no_capacity'].includes(faultOf(action.error).code);
  return (
    <Form submit="Create" action={action} onSubmit={() => action.mutate(undefined, { onSuccess: show })} onCancel={onClose}>
      <div className="template-and-count">
        <SelectField
          label="Template"
          options={templates.map((each) => [
            each.template_id ?? '',
            templateName(each) + (each.tenant && each.tenant !== tenant ? ` (${each.tenant})` : ''),
          ])}
          hint={
            size &&
            `${formatCpu(size.milli_cpu)}, ${formatBytes(size.mem_bytes)} of memory, ${formatBytes(size.disk_bytes)} of disk${andGpus(size.gpu?.count, ', ')}`
          }
          {...bind('template')}
        />
        <TextField label="Count" type="number" required min={1} max={1000} {...bind('count')} />
      </div>
      {Number(fields.count) <= 1 && (
        <TextField label="Name" placeholder="dev" hint="Optional. Commands and SSH accept it in place of the ID." {...bind('name')} />
      )}
      <TimeoutFields bind={bind} />
      <details>
        <summary>Size, volumes and secrets</summary>
        <div className="stack details-body">
          <div className="fields">
            <TextField
              label="CPUs"
              placeholder="2 or 500m"
              hint={size?.max_milli_cpu ? `At most ${formatCpu(size.max_milli_cpu)}.` : 'Unless the template sets it.'}
              {...bind('cpu')}
            />
            <TextField
              label="Memory"
              placeholder="2Gi"
              hint={size?.max_mem_bytes ? `At most ${formatBytes(size.max_mem_bytes)}.` : 'Unless the template sets it.'}
              {...bind('memory')}
            />
            <TextField label="Writable disk" placeholder="10Gi" {...bind('disk')} />
            {grants.gpus && <TextField label="GPUs" type="number" min={0} max={64} hint="Whole cards of any type." {...bind('gpus')} />}
          </div>
          <VolumeFields rows={mounts} onChange={setMounts} />
          <SecretFields rows={injections} onChange={setInjections} />
        </div>
      </details>
      <details>
        <summary>Labels, environment and network</summary>
        <div className="stack details-body">
          <TextArea label="Labels" className="mono" rows={2} placeholder="team=search" hint="One NAME=VALUE on each line." {...bind('labels')} />
          <TextArea label="Environment" className="mono" rows={2} placeholder="LOG_LEVEL=debug" {...bind('environment')} />
          <div className="fields">
            <SelectField label="Internet access" options={internetChoices} {...bind('internet')} />
            <TextField label="Exposed ports" placeholder="3000, 8080" {...bind('ports')} />
          </div>
          <TextField label="Allowed destinations" placeholder="pypi.org, *.github.com" {...bind('allow')} />
          <Checkbox
            label="Require a traffic token on its ports"
            checked={fields.private !== ''}
            onChange={(checked) => bind('private').onChange(checked ? 'yes' : '')}
          />
        </div>
      </details>
      {unplaced && isOperator && <Link href={`/placement?template=${encodeURIComponent(fields.template)}`}>Why does no host fit?</Link>}
    </Form>
  );
}

/** `template` is the ID or alias to choose at first. */
export function CreateSandboxDialog({ template = '', onClose }: { template?: string; onClose: () => void }) {
  const templates = useTemplates({ fresh: true });
  const build = (
    <LinkButton variant="primary" href="/templates/new">
      Build a template
    </LinkButton>
  );
  const empty = (
    <Empty icon="template" title="No template is ready" action={build}>
      Every sandbox starts from a template.
    </Empty>
  );
  return (
    <Dialog title="Create a sandbox" onClose={onClose}>
      {templates.isFetchedAfterMount ? ( // the cached list may lack a template that has just been built
        <Async query={templates} empty={empty} isEmpty={(all) => !all.some(isUsable)}>
          {(all) => <CreateForm templates={all.filter(isUsable)} initial={template} onClose={onClose} />}
        </Async>
      ) : (
        <Loading />
      )}
    </Dialog>
  );
}
