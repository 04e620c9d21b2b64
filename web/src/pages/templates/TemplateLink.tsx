import { Link } from 'wouter';
import { Id } from '../../components';
import { templateHref, useTemplates } from './template';

/** Links a template by its alias, or else by its ID. */
export function TemplateLink({ id }: { id: string }) {
  const alias = useTemplates().data?.find((template) => template.template_id === id)?.alias;
  if (!alias) return <Id id={id} href={templateHref(id)} short />;
  return (
    <Link href={templateHref(id)} title={alias} className="truncate short-name">
      {alias}
    </Link>
  );
}
