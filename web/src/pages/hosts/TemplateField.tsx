import { useQuery } from '@tanstack/react-query';
import { useId, type ComponentProps } from 'react';
import { body, master } from '../../api';
import { TextField } from '../../components';

/** The names of some ready templates, or none if the key may not list them. */
export function useTemplateNames(): string[] {
  const { data } = useQuery({
    queryKey: ['template-names'],
    queryFn: ({ signal }) => body(master.GET('/cube/template', { params: { query: { limit: 100 } }, signal })),
    refetchInterval: false,
  });
  const templates = data && 'data' in data ? data.data : [];
  return [...new Set(templates.filter(({ status }) => status?.endsWith('READY')).map(({ alias, template_id = '' }) => alias || template_id))];
}

/** A template's name, with suggestions. */
export function TemplateField(props: Omit<ComponentProps<typeof TextField>, 'label'>) {
  const id = useId();
  return (
    <>
      <TextField label="Template" list={id} {...props} />
      <datalist id={id}>
        {useTemplateNames().map((name) => (
          <option key={name} value={name} />
        ))}
      </datalist>
    </>
  );
}
