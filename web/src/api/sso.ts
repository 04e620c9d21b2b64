import type { Fault } from './errors';
import { apiFetch } from './http';

// Only this tab knows the verifier, so a redirect that another browser's login produced is useless here.
const pendingKey = 'paddock.sso';

interface Pending {
  verifier: string;
  tenant: string;
  returnTo: string;
}

export type SsoLogin = Record<'verifier' | 'tenant' | 'code' | 'state', string>;

export async function ssoEnabled(): Promise<boolean> {
  return ((await (await apiFetch('/sso')).json()) as { enabled: boolean }).enabled;
}

/** Leaves the console for the identity provider. */
export async function startSso(tenant: string) {
  const { url, verifier } = (await (await apiFetch('/sso', { method: 'POST' })).json()) as { url: string; verifier: string };
  sessionStorage.setItem(pendingKey, JSON.stringify({ verifier, tenant, returnTo: location.pathname + location.search } satisfies Pending));
  location.assign(url);
}

const rejected = (message: string, cause?: string): Fault => ({ code: 'sso_rejected', message, cause, remedy: 'Log in again.' });

/** Takes the provider's response, if there is one, out of the address bar, and restores the address at which the login began. */
export function takeSsoResponse(): { sso: SsoLogin } | { error: Fault } | undefined {
  const query = new URLSearchParams(location.search);
  if (location.pathname !== '/ui/login' || !(query.has('code') || query.has('error'))) return undefined;
  const pending = JSON.parse(sessionStorage.getItem(pendingKey) ?? 'null') as Pending | null;
  sessionStorage.removeItem(pendingKey);
  history.replaceState(null, '', pending?.returnTo ?? location.pathname);
  if (!pending) return { error: rejected('This login was not started in this tab') };
  const error = query.get('error');
  if (error !== null) return { error: rejected('The identity provider denied the login', query.get('error_description') ?? error) };
  return { sso: { verifier: pending.verifier, tenant: pending.tenant, code: query.get('code') ?? '', state: query.get('state') ?? '' } };
}
