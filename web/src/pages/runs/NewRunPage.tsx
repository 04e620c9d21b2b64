import { useState } from 'react';
import { useLocation } from 'wouter';
import { ApiError, apiFetch, useAction, useSession, type Cloud } from '../../api';
import { Async, Card, Checkbox, Form, Notice, PageHeader, Segmented, SelectField, TextArea, TextField } from '../../components';
import { formatBytes } from '../../lib/format';
import { TemplateField } from '../hosts/TemplateField';
import { hex, startRun } from './api';
import './runs.css';
import { isReady, NeedsCloud, Setup, useRegistry, type Registry } from './Setup';

/** The digest needs the whole file in memory. */
const maxBundle = 512 << 20;

const badBundle = (message: string, remedy: string) => new ApiError(400, { code: 'invalid_input', message, remedy });

async function upload(tenant: string, file: File): Promise<string> {
  if (file.size > maxBundle) throw badBundle(`the bundle is larger than ${formatBytes(maxBundle)}`, 'start this run with `paddock run`');
  if (!/^# v\d git bundle/.test(await file.slice(0, 32).text()))
    throw badBundle(`the file ${file.name} is not a Git bundle`, 'create one with `git bundle create`');
  const digest = hex(new Uint8Array(await crypto.subtle.digest('SHA-256', await file.arrayBuffer())));
  const response = await apiFetch(`/cloud/api/v1/tenants/${encodeURIComponent(tenant)}/uploads/${digest}`, { method: 'PUT', body: file });
  return ((await response.json()) as Cloud['Upload']).url;
}

const sources = [
  ['url', 'Git URL'],
  ['bundle', 'Git bundle'],
] as const;

const blank = {
  prompt: '',
  repository: '',
  ref: '',
  credential: '',
  agent: '',
  model: '',
  template: '',
  cpu: '',
  memory: '',
  minutes: '',
  tokens: '',
  allowOut: '',
  disk: '',
  setup: '',
  check: '',
  setupAllowOut: '',
  prBranch: '',
};
const scaled = (text: string, unit: number) => (text === '' ? undefined : Math.round(Number(text) * unit));
const destinations = (text: string) => text.split(/[\s,]+/).filter(Boolean);

function RunForm({ registry }: { registry: Registry }) {
  const { tenant } = useSession();
  const [, navigate] = useLocation();
  const [form, setForm] = useState(blank);
  const [source, setSource] = useState<'url' | 'bundle'>('url');
  const [bundle, setBundle] = useState<File>();
  const [keepOpen, setKeepOpen] = useState(true);
  const [setupInternet, setSetupInternet] = useState(false);
  const [publish, setPublish] = useState(false);
  const [allowCiChanges, setAllowCiChanges] = useState(false);
  const [noCache, setNoCache] = useState(false);
  const field = (name: keyof typeof blank) => ({ value: form[name], onChange: (value: string) => setForm({ ...form, [name]: value }) });

  const agent = registry.agents.find(({ name }) => name === form.agent) ?? registry.agents[0];
  // An agent that names no protocol takes any model.
  const models = registry.models.filter(({ protocols }) => agent?.protocols.length === 0 || protocols.some((p) => agent?.protocols.includes(p)));
  const model = models.find(({ name }) => name === form.model) ?? models[0];
  const allowOut = destinations(form.allowOut);
  const setupAllowOut = destinations(form.setupAllowOut);
  const setupNetwork =
    setupInternet || setupAllowOut.length > 0 ? { allowOut: setupAllowOut, allowInternetAccess: setupInternet || undefined } : undefined;

  const start = useAction(
    async () =>
      startRun(tenant, {
        prompt: form.prompt,
        repository: source === 'bundle' && bundle ? await upload(tenant, bundle) : form.repository.trim(),
        repositoryName: source === 'bundle' ? bundle?.name.replace(/\.bundle$/, '').slice(0, 60) : undefined,
        ref: form.ref.trim(),
        credential: source === 'url' ? form.credential.trim() : undefined,
        agent: agent?.name,
        model: model?.name,
        template: form.template.trim(),
        cpuMillis: scaled(form.cpu, 1000),
        memoryBytes: scaled(form.memory, 2 ** 20),
        diskBytes: scaled(form.disk, 2 ** 30),
        setup: { command: form.setup.trim(), network: setupNetwork, noCache },
        timeoutSeconds: scaled(form.minutes, 60),
        tokenBudget: scaled(form.tokens, 1),
        network: allowOut.length > 0 ? { allowOut } : undefined,
        keepOpen,
        check: form.check.trim(),
        publish: source === 'url' && publish ? { allowCiChanges, branch: form.prBranch.trim() || undefined } : undefined,
      }),
    { inline: true, onSuccess: (run) => navigate(`/runs/${run.id}`) },
  );

  const choose = (next: typeof source, file?: File) => {
    setSource(next);
    setBundle(file);
    if (start.isError) start.reset();
  };

  return (
    <Form submit="Start run" action={start} onSubmit={() => start.mutate()} onCancel={() => navigate('/runs')}>
      <TextArea label="Task" required rows={6} spellCheck placeholder="What should the agent do?" {...field('prompt')} />
      {isSecureContext && (
        <Segmented label="Source of the repository" value={source} options={sources} onChange={(next) => next !== source && choose(next)} />
      )}
      <div className="run-source">
        {source === 'url' ? (
          <TextField
            label="Repository"
            required
            placeholder="https://git.example.com/site.git"
            hint="The server clones it. For a local clone, upload a bundle or use “paddock run”."
            {...field('repository')}
          />
        ) : (
          <div className="field">
            <label htmlFor="bundle">Bundle</label>
            <input id="bundle" type="file" required onChange={(event) => choose(source, event.target.files?.[0])} />
            <span className="muted small">
              In your clone: <code>git bundle create NAME.bundle HEAD</code>. The file’s name identifies the repository.
            </span>
          </div>
        )}
        <TextField label="Branch" placeholder="Default" {...field('ref')} />
      </div>
      <div className="fields">
        <SelectField label="Agent" options={registry.agents.map(({ name }) => [name, name])} {...field('agent')} value={agent?.name ?? ''} />
        <SelectField
          label="Model"
          disabled={!model}
          options={model ? models.map(({ name, model: id }) => [name, name === id ? name : `${name} (${id})`]) : [['', 'None']]}
          {...field('model')}
          value={model?.name ?? ''}
        />
        <TemplateField placeholder="Default" {...field('template')} />
      </div>
      <TextField
        label="Check command"
        placeholder="npm test"
        hint="It runs after the agent, and its result is shown with the run."
        {...field('check')}
      />
      {source === 'url' && <Checkbox label="Open a draft pull request when the run completes" checked={publish} onChange={setPublish} />}
      {source === 'url' && publish && <TextField label="Name of the pull request’s branch" placeholder="paddock/ID" {...field('prBranch')} />}
      {source === 'url' && publish && (
        <Checkbox
          label="Allow unreviewed changes to CI configuration, which may run with the repository’s secrets"
          checked={allowCiChanges}
          onChange={setAllowCiChanges}
        />
      )}
      <Checkbox label="Wait for my follow-up messages after the agent’s turn" checked={keepOpen} onChange={setKeepOpen} />
      <details>
        <summary>Setup</summary>
        <div className="stack">
          <TextField
            label="Setup command"
            placeholder=".paddock/setup.sh, if it exists"
            hint="It runs once, and later runs reuse its files."
            {...field('setup')}
          />
          <TextField label="Hosts that setup may reach" placeholder="*.npmjs.org" {...field('setupAllowOut')} />
          <Checkbox label="Give setup internet access" checked={setupInternet} onChange={setSetupInternet} />
          <Checkbox label="Run setup even if it is cached" checked={noCache} onChange={setNoCache} />
        </div>
      </details>
      <details>
        <summary>Limits and access</summary>
        <div className="stack">
          <div className="fields">
            <TextField label="vCPU" type="number" min={0.001} step="any" placeholder="Default" {...field('cpu')} />
            <TextField label="Memory (MiB)" type="number" min={1} placeholder="Default" {...field('memory')} />
            <TextField label="Disk (GiB)" type="number" min={1} placeholder="Default" {...field('disk')} />
            <TextField label="Timeout (minutes)" type="number" min={1} placeholder="None" {...field('minutes')} />
            <TextField label="Token budget" type="number" min={1} placeholder="The model’s" {...field('tokens')} />
          </div>
          <TextField
            label="Allowed destinations"
            placeholder="proxy.golang.org, *.npmjs.org"
            hint="The model and the repository need no rule."
            {...field('allowOut')}
          />
          {source === 'url' && <TextField label="Git credential" placeholder="The one for the repository’s host" {...field('credential')} />}
        </div>
      </details>
    </Form>
  );
}

function NewRun() {
  const { canWrite } = useSession();
  const query = useRegistry();
  const form = (registry: Registry) => (
    <Card>
      <RunForm registry={registry} />
    </Card>
  );
  return (
    <div className="stack run-form">
      <PageHeader title="New run" crumbs={[{ label: 'Runs', href: '/runs' }]} />
      {canWrite ? (
        <Async query={query}>{(registry) => (isReady(registry) ? form(registry) : <Setup registry={registry} />)}</Async>
      ) : (
        <Notice>A read-only key cannot start runs.</Notice>
      )}
    </div>
  );
}

export default function NewRunPage() {
  return (
    <NeedsCloud>
      <NewRun />
    </NeedsCloud>
  );
}
