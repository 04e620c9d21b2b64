import { Button, SearchField, SelectField } from '../../../components';
import { useParam } from '../../../lib/hooks';
import { templateName, useTemplates } from '../../templates/template';
import { states } from './filter';

type Option = readonly [value: string, label: string];

/** A link may name a value that the menu does not have. */
const including = (options: readonly Option[], value: string): readonly Option[] =>
  options.some(([each]) => each === value) ? options : [...options, [value, value]];

/** A filter that other pages set with a link. */
function LinkedFilter({ name }: { name: string }) {
  const [value, setValue] = useParam(name);
  if (!value) return null;
  return (
    <Button icon="close" aria-label={`Remove the filter ${name}: ${value}`} onClick={() => setValue('')}>
      <span className="truncate linked-filter">
        {name}: {value}
      </span>
    </Button>
  );
}

export function FilterBar() {
  const [search, setSearch] = useParam('q');
  const [state, setState] = useParam('state');
  const [template, setTemplate] = useParam('template');
  const templates = useTemplates().data?.map((each): Option => [each.template_id ?? '', templateName(each)]) ?? [];
  return (
    <div className="toolbar sandbox-filters">
      <SearchField label="Search sandboxes" placeholder="Name, ID, template, host or label" value={search} onChange={setSearch} />
      <SelectField label="State" hideLabel options={including(states, state)} value={state} onChange={setState} />
      <SelectField
        label="Template"
        hideLabel
        options={including([['', 'All templates'], ...templates], template)}
        value={template}
        onChange={setTemplate}
      />
      <LinkedFilter name="host" />
      <LinkedFilter name="label" />
      <LinkedFilter name="tenant" />
    </div>
  );
}
