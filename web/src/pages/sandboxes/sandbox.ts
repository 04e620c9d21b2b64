import { ApiError, body, master, type Master } from '../../api';

export type Sandbox = Master['Sandbox'];

export const sandboxHref = (id: string, tab?: string) => `/sandboxes/${encodeURIComponent(id)}${tab ? `/${tab}` : ''}`;

/** An idle sandbox counts as running, because any use wakes it. */
export const isRunning = (sandbox: Sandbox) => sandbox.status === 'RUNNING' || sandbox.idle === true;
export const isPaused = (sandbox: Sandbox) => sandbox.status === 'PAUSED' && !sandbox.idle;

const phaseLabels: Record<string, string> = { idling: 'idle', idle_moving: 'idle', timed_out: 'paused', stored: 'paused' };

/** What a sandbox's badge says. */
export const shownState = ({ phase, status }: Pick<Sandbox, 'phase' | 'status'>) => phaseLabels[phase ?? ''] ?? phase ?? status;

/** The container of `paddock docker` that a sandbox holds. A copy of such a sandbox has the labels, but not the name. */
export function containerOf({ labels = {}, name, phase }: Sandbox): { name: string; image?: string; ending?: string } | undefined {
  const container = labels['paddock.docker.name'];
  if (!container || !name?.startsWith('docker-')) return undefined;
  const code = labels['paddock.docker.exit']?.split(' ')[0];
  const stopped = code ? `Exited (${code})` : phase === 'timed_out' ? 'Abandoned' : undefined;
  return { name: container, image: labels['paddock.docker.image'], ending: labels['paddock.docker.failed'] ? 'Failed' : stopped };
}

export const hasEnded = (sandbox: Sandbox) => sandbox.status === 'TERMINATING' || sandbox.status === 'TERMINATED';

export const pauseSandbox = (id: string) => body(master.POST('/cube/sandbox/pause', { body: { sandbox_id: id } }));
export const resumeSandbox = (id: string) => body(master.POST('/cube/sandbox/resume', { body: { sandbox_id: id } }));
export const deleteSandbox = (id: string) => body(master.DELETE('/cube/sandbox', { body: { sandbox_id: id } }));

/** The IDs that a batch or a fork created. It throws the first failure, if there is one. */
export function createdIds({ data }: Master['SandboxBatchAnswer']): string[] {
  const failure = data.find((result) => result.error)?.error;
  if (failure) throw new ApiError(500, failure);
  return data.flatMap((result) => result.sandbox_id ?? []);
}
