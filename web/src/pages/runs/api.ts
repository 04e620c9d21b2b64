import { body, cloud, useSession, type Cloud } from '../../api';
import { formatNumber } from '../../lib/format';
import { reveal } from '../../lib/reveal';

export type Run = Cloud['Run'];
export type Entry = Cloud['Entry'];
export type Diff = Cloud['Diff'];
export type FileDiff = Cloud['FileDiff'];

/** The parameters that name a run in the Workspace API. */
export interface RunPath {
  tenant: string;
  run: string;
}

export const useRunPath = (run: string): RunPath => ({ tenant: useSession().tenant, run });
export const runKey = ({ run }: RunPath) => ['run', run];
export const runUrl = ({ tenant, run }: RunPath) => `/cloud/api/v1/tenants/${encodeURIComponent(tenant)}/runs/${encodeURIComponent(run)}`;
export const getRun = (path: RunPath, signal?: AbortSignal) => body(cloud.GET('/api/v1/tenants/{tenant}/runs/{run}', { params: { path }, signal }));

export const hex = (bytes: Uint8Array) => Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('');

/** A new idempotency key. Plain HTTP has no crypto.randomUUID. */
export const newKey = () => ({ 'Idempotency-Key': hex(crypto.getRandomValues(new Uint8Array(16))) });

let unconfirmed: { request: string; header: ReturnType<typeof newKey> } | undefined;

/** Sends a request with the key of its last attempt, if that failed, so that a retry after a lost response takes effect once. */
export async function once<T>(request: unknown, send: (header: ReturnType<typeof newKey>) => Promise<T>): Promise<T> {
  const text = JSON.stringify(request);
  if (unconfirmed?.request !== text) unconfirmed = { request: text, header: newKey() };
  const result = await send(unconfirmed.header);
  unconfirmed = undefined;
  return result;
}

export const startRun = (tenant: string, request: Cloud['StartRunRequest']) =>
  once(request, (header) => body(cloud.POST('/api/v1/tenants/{tenant}/runs', { params: { path: { tenant }, header }, body: request })));

/** Whether the run's outcome is known. */
export const isSettled = (run: Run) => run.phase === 'releasing' || run.phase === 'done';
/** Whether the agent still takes messages. */
export const isOpen = (run: Run) =>
  !isSettled(run) && run.phase !== 'delivering' && !run.endReason && run.threadState !== 'ending' && run.threadState !== 'ended';

/** A run's ID begins with a timestamp, so its end tells runs apart. */
export const shortId = (id: string) => id.slice(-8);
export const titleOf = (run: Run) => reveal(run.prompt?.trim().split(/\r?\n/)[0] || `Run ${shortId(run.id)}`);
export const isUpload = ({ repository = '' }: Run) => repository.startsWith('paddock-upload:');
export const sourceOf = (run: Run) =>
  reveal(run.repositoryName || (isUpload(run) ? 'Uploaded repository' : (run.repository ?? '').replace(/^https?:\/\/|\.git$/g, '')));
/** The branch that the run started from, unless that is the default one. */
export const branchOf = ({ ref = '' }: Run) => (ref === 'HEAD' ? '' : reveal(ref));

/** A run's tokens, with a tilde if they include estimates. */
export const tokensOf = ({ usage }: Run) => (usage.estimatedTokens ? '~' : '') + formatNumber(usage.inputTokens + usage.outputTokens);

/** An address in the form that a browser will open, if it is a web page without a user name, which could pose as its host. */
export function webUrl(address = ''): string | undefined {
  try {
    const { protocol, username, password, href } = new URL(address);
    return /^https?:$/.test(protocol) && !username && !password ? href : undefined;
  } catch {
    return undefined;
  }
}
