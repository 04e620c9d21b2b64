import { useState } from 'react';
import { body, master, useAction, useSession, type Master } from '../../api';
import {
  Badge,
  Button,
  confirmAction,
  Dialog,
  Empty,
  Form,
  PagedTable,
  RelativeTime,
  TextArea,
  TextField,
  usePaged,
  type Column,
} from '../../components';
import { parseList } from '../../lib/parse';
import { useFields } from '../../lib/useFields';

type Secret = Master['Secret'];

/** The warnings name hosts that still use the old value. */
const outcome = (done: string, warnings: string[] = []) => [done, ...warnings].join('; ');

/** Stores a new secret, or a new value of the given one. */
function SecretDialog({ secret, onClose }: { secret?: Secret; onClose: () => void }) {
  const [{ name, value, domains, headers }, bind] = useFields({
    name: secret?.name ?? '',
    value: '',
    domains: secret?.domains?.join('\n') ?? '',
    headers: secret?.headers?.join(', ') ?? '',
  });
  const save = useAction(
    () =>
      body(
        master.POST('/cube/secret', {
          body: { name: name.trim(), value: value.trim(), domains: parseList(domains), headers: parseList(headers), exists: Boolean(secret) },
        }),
      ),
    { inline: true, done: ({ warnings }) => outcome(`Stored ${name}`, warnings), onSuccess: onClose },
  );
  return (
    <Dialog title={secret ? `Rotate ${secret.name}` : 'Store a secret'} onClose={onClose}>
      <Form submit="Save" action={save} onSubmit={() => save.mutate()} onCancel={onClose}>
        {!secret && <TextField label="Name" required maxLength={128} {...bind('name')} />}
        <TextField
          label="Value"
          required
          type="password"
          autoComplete="new-password"
          hint="It is stored encrypted and never shown again."
          {...bind('value')}
        />
        <TextArea
          label="Domains"
          className="mono"
          placeholder="api.example.com"
          hint="One on each line. Without any, a member can send the secret anywhere."
          {...bind('domains')}
        />
        <TextField
          label="Headers"
          placeholder="Authorization, X-Api-Key"
          hint="A bound secret is sent only in these. ?key is a query parameter."
          {...bind('headers')}
        />
      </Form>
    </Dialog>
  );
}

function Delete({ name }: { name: string }) {
  const remove = useAction(() => body(master.DELETE('/cube/secret', { body: { name } })), {
    done: ({ warnings }) => outcome(`Deleted ${name}`, warnings),
  });
  const ask = async () => {
    if (
      await confirmAction({ title: `Delete ${name}?`, body: 'Requests that need it will be rejected, also in running sandboxes.', action: 'Delete' })
    )
      remove.mutate();
  };
  return (
    <Button small variant="danger" aria-label={`Delete ${name}`} busy={remove.isPending} onClick={() => void ask()}>
      Delete
    </Button>
  );
}

export function Secrets() {
  const { canWrite } = useSession();
  const [editing, setEditing] = useState<{ secret?: Secret }>();
  const paged = usePaged(['secrets'], async ({ cursor, limit, signal }) => {
    const page = await body(master.GET('/cube/secrets', { params: { query: { cursor, limit } }, signal }));
    return { rows: page.data, next: page.next };
  });
  const actions = (secret: Secret) => (
    <div className="row end">
      <Button small aria-label={`Rotate ${secret.name}`} onClick={() => setEditing({ secret })}>
        Rotate
      </Button>
      <Delete name={secret.name} />
    </div>
  );
  const columns: Column<Secret>[] = [
    { header: 'Name', cell: ({ name }) => <span className="wrap">{name}</span> },
    { header: 'Domains', cell: ({ domains }) => (domains ? <span className="wrap">{domains.join(', ')}</span> : <Badge tone="warn">Any</Badge>) },
    { header: 'Headers', optional: true, cell: ({ headers }) => <span className="wrap">{headers?.join(', ') ?? 'Any'}</span> },
    { header: 'Version', optional: true, align: 'right', cell: ({ version }) => version },
    { header: 'Updated', optional: true, align: 'right', cell: ({ updated_at }) => <RelativeTime at={updated_at} /> },
    { header: 'Actions', hideHeader: true, align: 'right', cell: (secret) => canWrite && actions(secret) },
  ];
  const empty = (
    <Empty icon="key" title="No secrets">
      With <code>--inject</code>, a host adds a secret to a sandbox’s requests, so the sandbox never has it.
    </Empty>
  );
  return (
    <>
      {canWrite && (
        <div className="row end">
          <Button variant="primary" icon="plus" onClick={() => setEditing({})}>
            New secret
          </Button>
        </div>
      )}
      <PagedTable label="Secrets" paged={paged} columns={columns} rowKey={({ secret_id }) => secret_id} empty={empty} />
      {editing && <SecretDialog secret={editing.secret} onClose={() => setEditing(undefined)} />}
    </>
  );
}
