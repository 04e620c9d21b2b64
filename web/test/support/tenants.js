import { api, unique } from '../harness.js';

/** Creates a tenant with no objects, and returns its name and a key of the given role. */
export async function newTenant(role, settings = {}) {
  const tenant = unique('team');
  await api('POST', '/cube/tenant', { name: tenant, ...settings });
  const { key } = await api('POST', '/cube/key', { tenant, role });
  return { tenant, key };
}
