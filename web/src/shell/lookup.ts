import { body, cloud, hasStatus, master, type Master, type Session } from '../api';
import { capitalize } from '../lib/format';

export interface Match {
  kind: string;
  text: string;
  href: string;
}

const uuid = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i;

function pageOf({ kind, id: rawId, parent_id: parent }: Master['LookupMatch']): string | undefined {
  const id = encodeURIComponent(rawId);
  switch (kind) {
    case 'sandbox':
      return `/sandboxes/${id}`;
    case 'template':
      return `/templates/${id}`;
    case 'job':
      return `/templates/jobs/${id}`;
    case 'snapshot':
      return parent && `/sandboxes/${encodeURIComponent(parent)}/snapshots`;
    case 'host':
      return `/hosts/${id}`;
    case 'tenant':
      return '/access/tenants';
    case 'key':
      return '/access/keys';
    default: // what has no page of its own has a history
      return `/access/audit?subject=${id}`;
  }
}

async function findObjects(q: string, signal: AbortSignal): Promise<Match[]> {
  const { data } = await body(master.GET('/cube/lookup', { params: { query: { q } }, signal }));
  return (data ?? []).flatMap((found) => {
    const href = pageOf(found);
    const text = found.name && found.name !== found.id ? `${found.name} (${found.id})` : found.id;
    return href ? [{ kind: found.kind === 'job' ? 'Build' : capitalize(found.kind), text, href }] : [];
  });
}

async function findRun(run: string, { tenant, cloud: configured }: Session, signal: AbortSignal): Promise<Match[]> {
  if (!configured || !uuid.test(run)) return [];
  try {
    const { id } = await body(cloud.GET('/api/v1/tenants/{tenant}/runs/{run}', { params: { path: { tenant, run } }, signal }));
    return [{ kind: 'Run', text: id, href: `/runs/${id}` }];
  } catch (error) {
    if (hasStatus(error, 401, 403, 404)) return [];
    throw error;
  }
}

/** The pages of the objects with this ID or name. */
export async function lookUp(text: string, session: Session, signal: AbortSignal): Promise<Match[]> {
  const objects = await findObjects(text, signal);
  return objects.length > 0 ? objects : findRun(text, session, signal);
}

/** The lists in which to search for a part of an ID or name. */
export function listSearches(text: string): Match[] {
  return ['sandboxes', 'templates'].map((list) => ({ kind: 'Search', text: `“${text}” in ${list}`, href: `/${list}?q=${encodeURIComponent(text)}` }));
}
