import { useState } from 'react';
import { useSearchParams } from 'wouter';
import { useAction, useSession } from '../../api';
import { Card, Checkbox, Empty, Form, PageHeader, Segmented, TextField } from '../../components';
import { useParam } from '../../lib/hooks';
import { useFields, type Bind } from '../../lib/useFields';
import type { Context } from './build/context';
import { DockerfileFields } from './build/DockerfileFields';
import { blankForm, buildFromDockerfile, buildFromImage, type BuildForm } from './build/request';
import { Starters } from './build/Starters';
import { JobView } from './job/JobView';
import { RegistryFields } from './RegistryFields';
import './templates.css';

const sources = [
  ['image', 'Image'],
  ['dockerfile', 'Dockerfile'],
  ['starter', 'Starter'],
] as const;

function Settings({ bind }: { bind: Bind<keyof BuildForm> }) {
  const internet = bind('internet');
  return (
    <Card title="Template">
      <TextField
        label="Name"
        placeholder="my-template"
        hint="Optional. If another template has this name, the new one takes it over when it is ready."
        {...bind('alias')}
      />
      <div className="fields">
        <TextField label="CPUs" placeholder="Default" hint="Such as 2 or 500m." {...bind('cpu')} />
        <TextField label="Memory" placeholder="Default" hint="Such as 512Mi or 2Gi." {...bind('memory')} />
        <TextField label="Writable disk" placeholder="1Gi" {...bind('disk')} />
        <TextField label="Exposed ports" placeholder="3000, 8080" {...bind('ports')} />
      </div>
      <TextField label="Start command" placeholder="The image's own" hint="Runs with /bin/sh in each new sandbox." {...bind('command')} />
      <Checkbox
        label="Its sandboxes may reach the internet"
        checked={internet.value !== ''}
        onChange={(checked) => internet.onChange(checked ? 'yes' : '')}
      />
    </Card>
  );
}

export default function NewTemplatePage() {
  const { canWrite } = useSession();
  const [source, setSource] = useParam('source', 'image');
  const [params, setParams] = useSearchParams();
  const [form, bind] = useFields(blankForm);
  const [context, setContext] = useState<Context>();
  const build = useAction(() => (source === 'dockerfile' ? buildFromDockerfile(form, context) : buildFromImage(form)), { inline: true });

  // The build is shown on this page, so that the form is still filled in if it fails.
  const jobId = params.get('job');
  if (jobId) return <JobView key={jobId} id={jobId} warnings={build.data?.warnings} onEdit={build.data && (() => setParams({ source }))} />;

  const extend = (name: string) => {
    bind('dockerfile').onChange(`FROM template://${name}\n`);
    setSource('dockerfile');
  };
  return (
    <>
      <PageHeader title="Build a template" crumbs={[{ label: 'Templates', href: '/templates' }]} />
      {canWrite ? (
        <div className="stack build-form">
          <Segmented label="Source" value={source} options={sources} onChange={setSource} />
          {source === 'starter' ? (
            <Starters onExtend={extend} />
          ) : (
            <Form
              submit={build.isPending && context && source === 'dockerfile' ? 'Uploading' : 'Build'}
              action={build}
              onSubmit={() => build.mutate(undefined, { onSuccess: ({ job }) => setParams({ source, job: job?.job_id ?? '' }) })}
            >
              <Card title="Source">
                {source === 'dockerfile' ? (
                  <DockerfileFields bind={bind} context={context} onContext={setContext} />
                ) : (
                  <TextField label="Image" required placeholder="python:3.13-slim" hint="An OCI image that the server can pull." {...bind('image')} />
                )}
                <details>
                  <summary>Registry credentials</summary>
                  <div className="details-body">
                    <RegistryFields bind={bind} />
                  </div>
                </details>
              </Card>
              <Settings bind={bind} />
            </Form>
          )}
        </div>
      ) : (
        <Card>
          <Empty icon="key" title="This key is read-only">
            Log in with a member or operator key to build templates.
          </Empty>
        </Card>
      )}
    </>
  );
}
