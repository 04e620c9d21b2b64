import { useState } from 'react';
import { body, cloud, useAction, useSession, type Cloud } from '../../api';
import { ApiError } from '../../api/errors';
import { Badge, Button, confirmAction, Empty, PagedTable, PageHeader, usePaged, type Column } from '../../components';
import { capitalize, formatDuration, formatNumber } from '../../lib/format';
import { newKey } from './api';
import { apiNames, ModelDialog } from './ModelDialog';
import { NeedsCloud, useRegistry } from './Setup';

function Actions({ name }: { name: string }) {
  const { tenant, canWrite } = useSession();
  const path = { tenant, name };
  const test = useAction(
    async () => {
      const result = await body(cloud.POST('/api/v1/tenants/{tenant}/models/{name}/test', { params: { path } }));
      if (result.error) throw new ApiError(200, result.error);
      return result;
    },
    { done: ({ milliseconds, toolCalled }) => `${name} answered in ${formatDuration(milliseconds)}, ${toolCalled ? 'with' : 'without'} a tool call` },
  );
  const remove = useAction(() => cloud.DELETE('/api/v1/tenants/{tenant}/models/{name}', { params: { path, header: newKey() }, body: {} }), {
    done: `Deleted ${name}`,
  });
  const ask = async () => {
    if (await confirmAction({ title: `Delete ${name}?`, body: 'This also deletes its key.', action: 'Delete' })) remove.mutate();
  };
  return (
    canWrite && (
      <div className="row">
        {test.data?.warning && (
          <span className="small wrap" role="alert">
            {capitalize(test.data.warning)}
          </span>
        )}
        <Button small aria-label={`Test ${name}`} busy={test.isPending} onClick={() => test.mutate()}>
          Test
        </Button>
        <Button small variant="ghost" icon="trash" aria-label={`Delete ${name}`} busy={remove.isPending} onClick={() => void ask()} />
      </div>
    )
  );
}

const tokens = (count: number) => (count ? formatNumber(count) : '–');

const columns: Column<Cloud['Model']>[] = [
  {
    header: 'Model',
    cell: ({ name, model, baseUrl, allowProviderTools }) => (
      <div className="wrap">
        {name} {allowProviderTools && <Badge tone="warn">Provider tools</Badge>}
        <div className="muted small">
          {model} · {baseUrl}
        </div>
      </div>
    ),
  },
  { header: 'API', optional: true, cell: ({ api }) => apiNames[api] ?? api },
  { header: 'Key header', optional: true, cell: ({ hasKey, keyHeader }) => (hasKey ? keyHeader : 'No key') },
  { header: 'Input', optional: true, cell: ({ imageInput }) => (imageInput ? 'Text, images' : 'Text') },
  { header: 'Context', optional: true, align: 'right', cell: ({ contextSize }) => tokens(contextSize) },
  { header: 'Output', optional: true, align: 'right', cell: ({ outputLimit }) => tokens(outputLimit) },
  { header: 'Budget', optional: true, align: 'right', cell: ({ tokenBudget }) => tokens(tokenBudget) },
  { header: 'Actions', hideHeader: true, align: 'right', cell: ({ name }) => <Actions name={name} /> },
];

function Models() {
  const { tenant, canWrite } = useSession();
  const [adding, setAdding] = useState(false);
  const taken = useRegistry().data?.models.map(({ name }) => name) ?? [];
  const paged = usePaged(['models'], async ({ cursor, limit, signal }) => {
    const page = await body(cloud.GET('/api/v1/tenants/{tenant}/models', { params: { path: { tenant }, query: { after: cursor, limit } }, signal }));
    return { rows: page.items, next: page.nextCursor };
  });
  const add = canWrite && (
    <Button variant="primary" icon="plus" onClick={() => setAdding(true)}>
      New model
    </Button>
  );
  const empty = (
    <Empty icon="run" title="No models yet">
      An administrator of the tenant adds the models that its agents call.
    </Empty>
  );
  return (
    <>
      <PageHeader title="Models" crumbs={[{ label: 'Runs', href: '/runs' }]} actions={add} />
      <PagedTable label="Models" paged={paged} columns={columns} rowKey={({ name }) => name} empty={empty} />
      {adding && <ModelDialog taken={taken} onClose={() => setAdding(false)} />}
    </>
  );
}

export default function ModelsPage() {
  return (
    <NeedsCloud>
      <Models />
    </NeedsCloud>
  );
}
