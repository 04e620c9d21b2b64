import { backoff, sleep } from '../lib/sleep';
import { createStore } from '../lib/store';
import { ApiError, errorOf, hasStatus, unreachable } from './errors';

export const apiRoot = `${location.origin}/ui/api`;
export const proofKey = 'paddock.proof';

/** False from a request that got no response until the server responds again. */
export const connected = createStore(true);
/** Counts the 401 responses, each of which may mean that the session has ended. */
export const rejections = createStore(0);

// Browsers send a cookie to every port of a host, so the server also requires this
// value, which only the console's own origin can read.
const proof = () => localStorage.getItem(proofKey) ?? '';

type Params = Record<string, string | number | boolean | undefined>;

function withParams(path: string, params: Params): URL {
  const url = new URL(apiRoot + path);
  for (const [name, value] of Object.entries(params)) {
    if (value !== undefined) url.searchParams.set(name, String(value));
  }
  return url;
}

/** The address of a path below /ui/api, for links and WebSockets, which cannot send headers. */
export function apiUrl(path: string, params: Params = {}): string {
  return withParams(path, { ...params, proof: proof() }).href;
}

/** Fetches a path below /ui/api, such as /master/cube/sandbox/logs. Throws ApiError unless it succeeds. */
export function apiFetch(path: string, { params = {}, ...init }: RequestInit & { params?: Params } = {}): Promise<Response> {
  return send(new Request(withParams(path, params), init));
}

export async function send(request: Request): Promise<Response> {
  request.headers.set('X-Paddock-Proof', proof());
  // eslint-disable-next-line no-restricted-globals -- every request goes through here
  const response = await fetch(request).catch((error: unknown) => {
    if (request.signal.aborted) throw error;
  });
  if (response?.ok) return response;
  const error = response ? await errorOf(response) : new ApiError(0, unreachable);
  if (error.status === 0) void reconnect();
  if (error.status === 401 && request.url !== `${apiRoot}/session`) rejections.set(rejections.get() + 1);
  throw error;
}

async function reconnect() {
  if (!connected.get()) return;
  connected.set(false);
  for (let attempt = 0; !connected.get(); attempt++) {
    await sleep(backoff(attempt));
    const responded = await apiFetch('/session', { signal: AbortSignal.timeout(10_000) }).then(
      () => true,
      (error: unknown) => error instanceof ApiError && !hasStatus(error, 0),
    );
    connected.set(responded);
  }
}
