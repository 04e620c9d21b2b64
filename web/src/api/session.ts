import { createContext, use } from 'react';
import { backoff, sleep } from '../lib/sleep';
import { createStore } from '../lib/store';
import { faultOf, hasStatus } from './errors';
import { apiFetch, connected, proofKey, rejections } from './http';
import { queryClient } from './query';
import { takeSsoResponse, type SsoLogin } from './sso';

type Grant = 'sandboxes' | 'hosts' | 'drivers' | 'host_mounts' | 'capabilities' | 'run_templates' | 'private_networks' | 'gpus';

export interface Session {
  key_id: string;
  role: 'operator' | 'member' | 'read-only';
  tenant: string;
  tenant_id: string;
  grants: Partial<Record<Grant, boolean>>;
  expires_at: string;
  version: string;
  insecure_open: boolean;
  /** Whether a Workspace API is configured. */
  cloud: boolean;
  /** The address of a sandbox's port, with the placeholders {port} and {sandbox_id}. Empty if unknown. */
  port_url: string;
}

export type Login = { state: 'checking' } | { state: 'in'; session: Session } | { state: 'out'; expired?: boolean; error?: unknown };

export const login = createStore<Login>({ state: 'checking' });

// The cache holds what the previous key was allowed to see.
function change(next: Login) {
  queryClient.clear();
  login.set(next);
}

async function check() {
  const before = login.get();
  const current = before.state === 'in' ? before.session : undefined;
  try {
    const session = (await (await apiFetch('/session')).json()) as Session;
    if (login.get() !== before) return;
    if (session.key_id === current?.key_id) login.set({ state: 'in', session });
    else change({ state: 'in', session });
  } catch (error) {
    if (login.get() !== before || before.state === 'out') return;
    if (hasStatus(error, 401)) change({ state: 'out', expired: current !== undefined });
    else if (!current && !hasStatus(error, 0)) change({ state: 'out', error });
  }
}

export async function logIn(credential: { key: string } | { token: string } | { sso: SsoLogin }) {
  const response = await apiFetch('/session', { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(credential) });
  const { proof, ...session } = (await response.json()) as Session & { proof: string };
  localStorage.setItem(proofKey, proof);
  change({ state: 'in', session });
}

export async function logOut() {
  await apiFetch('/session', { method: 'DELETE' }).catch((error: unknown) => {
    if (!hasStatus(error, 401)) throw error;
  });
  localStorage.removeItem(proofKey);
  change({ state: 'out' });
}

/** Anybody can send a link, so it replaces a session only if the user agrees. */
async function logInByLink(token: string) {
  if (localStorage.getItem(proofKey)) await check();
  const current = login.get();
  const question = 'This link logs you in with the key of whoever created it. Replace your current session?';
  // eslint-disable-next-line no-restricted-globals -- this runs before the shell, which holds the dialogs
  if (current.state !== 'in' || confirm(question)) await logIn({ token });
}

/** Uses the one-time link in the address bar, if there is one. */
function redeemLink(): boolean {
  const token = new URLSearchParams(location.hash.slice(1)).get('token');
  if (!token) return false;
  history.replaceState(null, '', location.pathname + location.search);
  logInByLink(token).catch(loginFailed);
  return true;
}

function loginFailed(error: unknown) {
  change({ state: 'out', error });
  void check(); // an earlier session may still be valid
}

/** Waits for a master that is restarting, because the provider's code is still valid. */
async function logInBySso(sso: SsoLogin) {
  for (let attempt = 0; ; attempt++) {
    try {
      await logIn({ sso });
      return;
    } catch (error) {
      if (!hasStatus(error, 0) && faultOf(error).code !== 'server_stopping') throw error;
    }
    await sleep(backoff(attempt));
  }
}

/** Finds out who is logged in, and checks again whenever that may have changed. */
export function watchSession() {
  const response = takeSsoResponse();
  if (response && 'sso' in response) logInBySso(response.sso).catch(loginFailed);
  else if (response) loginFailed(response.error);
  else if (!redeemLink()) void check();
  addEventListener('hashchange', redeemLink);
  addEventListener('storage', (event) => event.key === proofKey && void check()); // another tab logged in or out
  rejections.subscribe(() => void check());
  connected.subscribe(() => connected.get() && void check());
}

export const SessionContext = createContext<Session | undefined>(undefined);

/** The session. Its rights only decide what to offer: the server enforces them. */
export function useSession(): Session & { isOperator: boolean; canWrite: boolean } {
  const session = use(SessionContext);
  if (!session) throw new Error('useSession was called outside the shell');
  return { ...session, isOperator: session.role === 'operator', canWrite: session.role !== 'read-only' };
}
