import { useQuery } from '@tanstack/react-query';
import type { ReactNode } from 'react';
import { body, cloud, useSession } from '../../api';
import { Badge, Card, Empty, PageHeader, Snippet } from '../../components';

/** Shows its children only if the installation has a Workspace API. */
export function NeedsCloud({ children }: { children: ReactNode }) {
  if (useSession().cloud) return children;
  return (
    <>
      <PageHeader title="Runs" />
      <div className="card">
        <Empty icon="run" title="Runs need the cloud role">
          This master knows no Workspace API. Start <code>paddock cloud</code> and <code>paddock controller</code>, and set{' '}
          <code>console.cloud_url</code> on the master. <code>paddock up</code> does all of this.
        </Empty>
      </div>
    </>
  );
}

/** The tenant's agents and models. */
export function useRegistry() {
  const { tenant } = useSession();
  return useQuery({
    queryKey: ['run-registry'],
    refetchInterval: 5000,
    queryFn: async ({ signal }) => {
      const request = { params: { path: { tenant }, query: { limit: 100 } }, signal };
      const [agents, models] = await Promise.all([
        body(cloud.GET('/api/v1/tenants/{tenant}/agents', request)),
        body(cloud.GET('/api/v1/tenants/{tenant}/models', request)),
      ]);
      return { agents: agents.items, models: models.items };
    },
  });
}

export type Registry = NonNullable<ReturnType<typeof useRegistry>['data']>;

/** Whether some agent can run: it needs no model, or one that exists. */
export const isReady = ({ agents, models }: Registry) =>
  agents.some(({ protocols }) => protocols.length === 0 || models.some((model) => model.protocols.some((p) => protocols.includes(p))));

export function Setup({ registry: { agents, models } }: { registry: Registry }) {
  const { tenant, isOperator } = useSession();
  const flag = isOperator ? '' : ` --tenant ${tenant}`;
  const protocol = agents[0]?.protocols[0] ?? 'openai';
  const steps = [
    {
      title: 'Add a model',
      done: models.length > 0 && agents.length === 0,
      command: `paddock model add main${flag} --provider ${protocol} --model MODEL_ID --key-stdin < ~/key.txt`,
    },
    { title: 'Add an agent', done: agents.length > 0, command: `paddock agent add opencode${flag}` },
  ];
  return (
    <Card title="Set up runs">
      <p className="muted">
        A run needs an agent and a model that it supports. An administrator of the tenant adds them once, in a terminal. The model’s key never enters
        a sandbox.
      </p>
      {steps.map(({ title, done, command }) => (
        <div key={title} className="stack tight">
          <div className="row">
            <h3>{title}</h3>
            {done && <Badge tone="ok">Done</Badge>}
          </div>
          {!done && <Snippet text={command} />}
        </div>
      ))}
    </Card>
  );
}
