import { useQuery } from '@tanstack/react-query';
import type { ReactNode } from 'react';
import { body, master, type Master } from '../../api';
import { Async, Button, Checkbox, SelectField, TextField } from '../../components';
import { formatBytes } from '../../lib/format';

export type Mount = Master['NamedVolumeMount'];
export type Injection = Master['InjectRule'] & { secret: string };

interface List<Row> {
  rows: Row[];
  onChange: (rows: Row[]) => void;
}

interface RowsProps<Row> extends List<Row> {
  noun: string;
  /** The row to add, if there is anything to choose from. */
  next: Row | undefined;
  children: (row: Row, change: (part: Partial<Row>) => void) => ReactNode;
}

function Rows<Row>({ noun, rows, onChange, next, children }: RowsProps<Row>) {
  return (
    <>
      {rows.map((row, index) => (
        <div key={index} role="group" aria-label={`${noun} ${index + 1}`} className="attachment">
          <div className="fields">{children(row, (part) => onChange(rows.map((each, at) => (at === index ? { ...each, ...part } : each))))}</div>
          <Button variant="ghost" small icon="close" aria-label="Remove" onClick={() => onChange(rows.filter((_, at) => at !== index))} />
        </div>
      ))}
      <div className="row">
        <Button small disabled={!next} onClick={() => next && onChange([...rows, next])}>
          Add a {noun}
        </Button>
        {!next && <span className="muted small">There is no {noun} to add.</span>}
      </div>
    </>
  );
}

async function listVolumes({ signal }: { signal: AbortSignal }) {
  const volumes: Master['NamedVolume'][] = [];
  let cursor: string | undefined;
  do {
    const page = await body(master.GET('/cube/volumes', { params: { query: { own: true, limit: 1000, cursor } }, signal }));
    volumes.push(...page.data);
    cursor = page.next;
  } while (cursor);
  return volumes;
}

export function VolumeFields(list: List<Mount>) {
  const query = useQuery({ queryKey: ['volume-names'], queryFn: listVolumes, refetchInterval: false });
  const unused = query.data?.find(({ name }) => !list.rows.some((row) => row.name === name));
  return (
    <Async query={query}>
      {(volumes) => (
        <Rows<Mount> noun="volume" next={unused && { name: unused.name, path: '' }} {...list}>
          {(row, change) => (
            <>
              <SelectField
                label="Volume"
                options={volumes.map((each) => [each.name, `${each.name} (${formatBytes(each.size_bytes)}${each.sandbox_id ? ', in use' : ''})`])}
                value={row.name}
                onChange={(name) => change({ name })}
              />
              <TextField label="Mount path" placeholder="/data" value={row.path} onChange={(path) => change({ path })} />
              <Checkbox label="Read-only" checked={row.read_only ?? false} onChange={(checked) => change({ read_only: checked || undefined })} />
            </>
          )}
        </Rows>
      )}
    </Async>
  );
}

/** The usual rule for a secret, within its binding. */
function injectionOf({ name, domains, headers }: Master['Secret']): Injection {
  const isAuthorization = (header: string) => header.toLowerCase() === 'authorization';
  const header = headers?.find(isAuthorization) ?? headers?.[0] ?? 'Authorization';
  return { secret: name, domain: domains?.[0] ?? '', header, value: `${isAuthorization(header) ? 'Bearer ' : ''}\${secrets.${name}}` };
}

export function SecretFields(list: List<Injection>) {
  const query = useQuery({
    queryKey: ['secret-names'], // a tenant has at most 1,000
    queryFn: async ({ signal }) => (await body(master.GET('/cube/secrets', { params: { query: { limit: 1000 } }, signal }))).data.map(injectionOf),
    refetchInterval: false,
  });
  return (
    <Async query={query}>
      {(choices) => (
        <Rows<Injection> noun="secret" next={choices[0]} {...list}>
          {(row, change) => (
            <>
              <SelectField
                label="Secret"
                hint="The sandbox never sees it."
                options={choices.map(({ secret }) => [secret, secret])}
                value={row.secret}
                onChange={(name) => change(choices.find(({ secret }) => secret === name) ?? {})}
              />
              <TextField label="Domain" hint="The network must allow it." value={row.domain} onChange={(domain) => change({ domain })} />
              <TextField label="Header" value={row.header} onChange={(header) => change({ header })} />
              <TextField label="Value" className="mono" value={row.value} onChange={(value) => change({ value })} />
            </>
          )}
        </Rows>
      )}
    </Async>
  );
}
