import { useState } from 'react';
import { useSession } from '../../api';
import { Button, Empty, LinkButton, Notice, PagedTable, PageHeader, usePaged, type Column, type Page } from '../../components';
import { useParam } from '../../lib/hooks';
import { CreateSandboxDialog } from './CreateSandboxDialog';
import { BulkBar } from './list/BulkBar';
import { BulkDialog, type BulkOperation } from './list/BulkDialog';
import { columns, RowActions } from './list/columns';
import { listSandboxes, useFilter } from './list/filter';
import { FilterBar } from './list/FilterBar';
import { Waiting } from './list/Waiting';
import type { Sandbox } from './sandbox';
import './sandboxes.css';

/** A selection belongs to one filter, so that an action never reaches rows that the filter hides. */
function useSelection(filterKey: string) {
  const [state, setState] = useState({ filterKey, selected: new Set<string>() });
  if (state.filterKey !== filterKey) setState({ filterKey, selected: new Set() });
  const deselect = (ids: string[]) => {
    const removed = new Set(ids);
    setState((before) => ({ ...before, selected: new Set([...before.selected].filter((id) => !removed.has(id))) }));
  };
  return { selected: state.selected, onChange: (selected: Set<string>) => setState({ filterKey, selected }), deselect };
}

export default function SandboxesPage() {
  const { canWrite } = useSession();
  const filter = useFilter();
  const [creating, setCreating] = useParam('create');
  const selection = useSelection(JSON.stringify(filter));
  const [bulk, setBulk] = useState<{ operation: BulkOperation; ids: string[] }>();
  const paged = usePaged(['sandboxes', filter], async ({ signal, ...page }) => {
    const { data, next, total, partial } = await listSandboxes(filter, { ...page, count: true }, signal);
    return { rows: data, next, total, partial };
  });
  const page: (Page<Sandbox> & { partial?: string[] }) | undefined = paged.query.data;

  const actions: Column<Sandbox> = {
    header: 'Actions',
    hideHeader: true,
    align: 'right',
    cell: (sandbox) => <RowActions sandbox={sandbox} onDeleted={() => selection.deselect([sandbox.sandbox_id])} />,
  };
  const createButton = canWrite && (
    <Button variant="primary" icon="plus" onClick={() => setCreating('1')}>
      Create sandbox
    </Button>
  );
  const empty = Object.values(filter).some(Boolean) ? (
    <Empty icon="search" title="No sandbox matches" action={<LinkButton href="/sandboxes">Clear the filters</LinkButton>} />
  ) : (
    <Empty icon="sandbox" title="No active sandboxes">
      Sandboxes appear here as soon as they are created, whether by this console, the CLI or an SDK.
    </Empty>
  );

  return (
    <>
      <PageHeader
        title="Sandboxes"
        actions={
          <>
            <LinkButton href="/sandboxes/volumes">Volumes</LinkButton>
            {createButton}
          </>
        }
      />
      <Waiting />
      <FilterBar />
      {page?.partial && (
        <Notice tone="warn">
          The sandboxes of these hosts are shown in their last known state, because the hosts are not responding: {page.partial.join(', ')}
        </Notice>
      )}
      <PagedTable
        label="Sandboxes"
        paged={paged}
        columns={canWrite ? [...columns, actions] : columns}
        rowKey={(sandbox) => sandbox.sandbox_id}
        selection={canWrite ? selection : undefined}
        empty={empty}
      />
      {selection.selected.size > 0 && (
        <BulkBar
          selection={selection}
          filter={filter}
          total={page?.total ?? 0}
          onChoose={(operation) => setBulk({ operation, ids: [...selection.selected] })}
        />
      )}
      {bulk && <BulkDialog {...bulk} onSucceeded={selection.deselect} onClose={() => setBulk((open) => (open === bulk ? undefined : open))} />}
      {creating && canWrite && <CreateSandboxDialog template={filter.template_id} onClose={() => setCreating('')} />}
    </>
  );
}
