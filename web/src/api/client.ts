import createClient from 'openapi-fetch';
import type * as cloudApi from './generated/cloud';
import type * as masterApi from './generated/master';
import { apiRoot, send } from './http';

/** The schemas of the master's API, such as Master['Sandbox']. */
export type Master = masterApi.components['schemas'];
/** The schemas of the Workspace API, such as Cloud['Run']. */
export type Cloud = cloudApi.components['schemas'];

export const master = createClient<masterApi.paths>({ baseUrl: `${apiRoot}/master`, fetch: send });
export const cloud = createClient<cloudApi.paths>({ baseUrl: `${apiRoot}/cloud`, fetch: send });

/** The response body of a call. A call that fails throws ApiError, so the body is there. */
export async function body<T>(call: Promise<{ data?: T }>): Promise<NonNullable<T>> {
  return (await call).data as NonNullable<T>;
}
