import { useLocation } from 'wouter';
import { body, master, useSession, type Master } from '../../api';
import { Button, Empty, PagedTable, RelativeTime, SearchField, SelectField, TextField, usePaged, type Column } from '../../components';
import { useDebounced, useParam } from '../../lib/hooks';
import { ranges, startOf } from './range';

type Entry = Master['AuditEntry'];

const kinds = ['sandbox', 'snapshot', 'volume', 'template', 'alias', 'tag', 'job', 'artifact', 'host', 'tenant', 'key'];
const actions = [['', 'All actions'] as const, ...kinds.map((kind) => [`${kind}.`, `${kind}.*`] as const)];

/** A value that filters the list by itself when clicked. */
function Filter({ name, value, onSelect }: { name: string; value: string; onSelect: (value: string) => void }) {
  return (
    <button type="button" className="audit-filter mono" title={`Show only this ${name}`} onClick={() => onSelect(value)}>
      {value}
    </button>
  );
}

export function Audit() {
  const { isOperator, tenant: own } = useSession();
  const [location, navigate] = useLocation();
  const [search, setSearch] = useParam('q');
  const [action, setAction] = useParam('action');
  const [actorTyped, setActor] = useParam('actor');
  const [subjectTyped, setSubject] = useParam('subject');
  const [range, setRange] = useParam('hours');
  const [q, actor, subject] = [useDebounced(search.trim()), useDebounced(actorTyped.trim()), useDebounced(subjectTyped.trim())];
  const filters = Object.fromEntries(Object.entries({ q, action, actor, subject }).filter(([, value]) => value));
  const filtered = Object.keys(filters).length > 0 || range !== '';
  const paged = usePaged(
    ['audit', filters, range],
    async ({ cursor, limit, signal }) => {
      const page = await body(master.GET('/cube/audit', { params: { query: { ...filters, since: startOf(range), cursor, limit } }, signal }));
      return { rows: page.data, next: page.next_cursor };
    },
    50,
    { poll: !q },
  ); // a text search scans the whole log
  const details = ({ detail = {} }: Entry) => Object.entries(detail).map(([name, value]) => `${name}=${value}`);
  const columns: Column<Entry>[] = [
    { header: 'When', cell: ({ at }) => <RelativeTime at={at} /> },
    { header: 'Action', cell: (entry) => <Filter name="action" value={entry.action} onSelect={setAction} /> },
    {
      header: 'Subject',
      cell: (entry) => (
        <div className="wrap">
          {entry.subject && <Filter name="subject" value={entry.subject} onSelect={setSubject} />}
          <div className="muted small">{details(entry).join(' · ')}</div>
        </div>
      ),
    },
    {
      header: 'Actor',
      optional: true,
      cell: (entry) => {
        const [who = '', address] = entry.actor.split('@');
        return (
          <div className="nowrap">
            <Filter name="actor" value={who} onSelect={setActor} />
            <div className="muted small">{address}</div>
          </div>
        );
      },
    },
    ...(isOperator ? [{ header: 'Tenant', optional: true, cell: ({ tenant }: Entry) => <span className="nowrap">{tenant ?? own}</span> }] : []),
  ];
  const known = actions.some(([value]) => value === action);
  return (
    <>
      <div className="toolbar">
        <SearchField label="Search the audit log" value={search} onChange={setSearch} />
        <SelectField label="Action" hideLabel options={known ? actions : [...actions, [action, action]]} value={action} onChange={setAction} />
        <TextField label="Actor" hideLabel placeholder="Actor" size={16} value={actorTyped} onChange={setActor} />
        <TextField label="Subject" hideLabel placeholder="Subject" size={16} value={subjectTyped} onChange={setSubject} />
        <SelectField label="Period" hideLabel options={[['', 'Any time'], ...ranges]} value={range} onChange={setRange} />
        {filtered && (
          <Button variant="ghost" onClick={() => navigate(location, { replace: true })}>
            Clear filters
          </Button>
        )}
      </div>
      <PagedTable
        label="Audit log"
        paged={paged}
        columns={columns}
        rowKey={({ id }) => id}
        empty={<Empty icon="search" title={filtered ? 'No entry matches' : 'Nothing is recorded yet'} />}
      />
    </>
  );
}
