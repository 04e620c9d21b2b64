import { useQuery } from '@tanstack/react-query';
import { body, master, useSession, type Master } from '../../api';

export type Template = Master['Template'];

export const templateHref = (id = '') => `/templates/${encodeURIComponent(id)}`;
export const jobHref = (id = '') => `/templates/jobs/${encodeURIComponent(id)}`;

export const templateName = (template: Template) => template.alias || template.template_id || '';
export const isUsable = ({ status }: Template) => status === 'READY' || status === 'PARTIALLY_READY';

/** Where a template came from, without the digest. */
export const sourceOf = (image = '') => (image.startsWith('build://') ? 'Dockerfile' : image.replace(/@sha256:.*/, ''));

/** Whether the key may redo or delete a template. The server hides the job of one that another tenant shares. */
export function useCanChange(): (template: Template) => boolean {
  const { canWrite, isOperator } = useSession();
  return (template) => canWrite && (isOperator || !template.shared || Boolean(template.job_id));
}

/** One page of templates. The same route returns a single template if it is given an ID. */
export async function listTemplates(query: { limit: number; cursor?: string; status?: string; q?: string }, signal: AbortSignal) {
  return (await body(master.GET('/cube/template', { params: { query }, signal }))) as Master['TemplateListAnswer'];
}

/** The newest 1,000 templates, for menus and for showing names in place of IDs. */
export function useTemplates({ fresh = false } = {}) {
  return useQuery({
    queryKey: ['template-names'],
    queryFn: async ({ signal }) => (await listTemplates({ limit: 1000 }, signal)).data,
    staleTime: fresh ? 0 : 30_000,
    refetchInterval: fresh ? 5000 : 30_000,
  });
}
