import { useQuery } from '@tanstack/react-query';
import { lazy, Suspense, useState } from 'react';
import { Redirect, useParams } from 'wouter';
import { body, hasStatus, master, useSession } from '../../api';
import { Async, CopyButton, Loading, Notice, PageHeader, StatusBadge, Tabs } from '../../components';
import { humanize } from '../../lib/format';
import { HeaderActions } from './detail/HeaderActions';
import { LogsTab } from './detail/LogsTab';
import { NetworkTab } from './detail/NetworkTab';
import { NotRunning } from './detail/NotRunning';
import { OverviewTab } from './detail/OverviewTab';
import { SnapshotsTab } from './detail/SnapshotsTab';
import { useUsage } from './detail/useUsage';
import { FilesTab } from './files/FilesTab';
import { hasEnded, isRunning, sandboxHref, shownState, type Sandbox } from './sandbox';
import './sandboxes.css';

const TerminalTab = lazy(() => import('./terminal/TerminalTab'));
const ScreenTab = lazy(() => import('./screen/ScreenTab'));

/** The tabs that need a running sandbox and a key that can write. */
const purposes: Record<string, string> = { terminal: 'open a terminal', screen: 'see its screen', files: 'browse its files' };

function Detail({ sandbox, tab }: { sandbox: Sandbox; tab: string }) {
  const id = sandbox.sandbox_id;
  const { canWrite } = useSession();
  // A tab that uses the sandbox wakes it.
  const running = isRunning(sandbox) || (sandbox.auto_resume === true && sandbox.phase === 'timed_out');
  const usage = useUsage(id, isRunning(sandbox));
  // Once opened, the terminal stays mounted, so that its shell survives a visit to another tab.
  const [terminalOpen, setTerminalOpen] = useState(false);
  const wantsTerminal = canWrite && running && (terminalOpen || tab === 'terminal');
  if (wantsTerminal !== terminalOpen) setTerminalOpen(wantsTerminal);

  const tabs = ['', ...(canWrite ? Object.keys(purposes) : []), 'logs', 'network', 'snapshots'];
  if (!tabs.includes(tab)) return <Redirect to={sandboxHref(id)} replace />;
  return (
    <>
      {sandbox.reason && (
        <Notice tone={hasEnded(sandbox) ? 'neutral' : 'warn'}>
          <b>{hasEnded(sandbox) ? 'This sandbox has ended.' : 'The last change of state reported a problem.'}</b> Reason: {sandbox.reason}
        </Notice>
      )}
      <Tabs label="Sandbox" tabs={tabs.map((name) => ({ label: humanize(name || 'overview'), href: sandboxHref(id, name) }))} />
      {tab === '' && <OverviewTab sandbox={sandbox} usage={usage} />}
      {purposes[tab] && !running && <NotRunning sandbox={sandbox} purpose={purposes[tab]} />}
      {terminalOpen && (
        <div hidden={tab !== 'terminal'}>
          <Suspense fallback={<Loading />}>
            <TerminalTab key={sandbox.generation} sandboxId={id} visible={tab === 'terminal'} />
          </Suspense>
        </div>
      )}
      {tab === 'screen' && running && (
        <Suspense fallback={<Loading />}>
          <ScreenTab key={sandbox.generation} sandboxId={id} />
        </Suspense>
      )}
      {tab === 'files' && running && <FilesTab sandboxId={id} />}
      {tab === 'logs' && <LogsTab sandbox={sandbox} />}
      {tab === 'network' && <NetworkTab sandbox={sandbox} />}
      {tab === 'snapshots' && <SnapshotsTab sandboxId={id} sandbox={sandbox} />}
    </>
  );
}

export default function SandboxPage() {
  const { id, tab = '' } = useParams<{ id: string; tab?: string }>();
  const query = useQuery({
    queryKey: ['sandbox', id],
    queryFn: async ({ signal }) => (await body(master.GET('/cube/sandbox/info', { params: { query: { sandbox_id: id } }, signal }))).sandbox!,
  });
  const sandbox = query.data;
  // Snapshots outlive the record of their sandbox.
  const onlySnapshots = tab === 'snapshots' && hasStatus(query.error, 404);
  return (
    <>
      <PageHeader
        title={sandbox?.name ?? id}
        crumbs={[{ label: 'Sandboxes', href: '/sandboxes' }]}
        meta={
          <>
            <CopyButton text={id} label="Copy ID" />
            {sandbox && <StatusBadge status={shownState(sandbox)} />}
          </>
        }
        actions={sandbox && <HeaderActions key={id} sandbox={sandbox} />}
      />
      {sandbox?.unreachable && (
        <Notice tone="warn">This sandbox is unreachable, because its host is not responding. It is shown in its last known state.</Notice>
      )}
      {onlySnapshots ? <SnapshotsTab sandboxId={id} /> : <Async query={query}>{(loaded) => <Detail key={id} sandbox={loaded} tab={tab} />}</Async>}
    </>
  );
}
