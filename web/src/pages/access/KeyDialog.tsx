import { useQuery } from '@tanstack/react-query';
import { useState } from 'react';
import { body, master, useAction, useSession } from '../../api';
import { Button, Checkbox, Dialog, Form, Notice, SelectField, Snippet, TextField } from '../../components';

const roles = [
  ['member', 'Member'],
  ['read-only', 'Read-only'],
  ['operator', 'Operator'],
] as const;

const rights: Record<string, string> = {
  member: 'Creates, uses and deletes its tenant’s objects.',
  'read-only': 'Lists and inspects its tenant’s objects.',
  operator: 'Controls every tenant, host and key.',
};

const lifetimes = [
  ['7', 'In 7 days'],
  ['30', 'In 30 days'],
  ['90', 'In 90 days'],
  ['365', 'In a year'],
  ['0', 'Never'],
] as const;

/** Suggestions for the fields that take a tenant's name. */
export function TenantNames({ id }: { id: string }) {
  const { data } = useQuery({
    queryKey: ['tenant-names'],
    queryFn: ({ signal }) => body(master.GET('/cube/tenants', { params: { query: { limit: 100 } }, signal })),
    refetchInterval: false,
  });
  return (
    <datalist id={id}>
      {data?.data.map(({ name }) => (
        <option key={name} value={name} />
      ))}
    </datalist>
  );
}

/** Creates a key. Its secret exists only in this dialog's state. */
export function KeyDialog({ tenant: suggested, onClose }: { tenant: string; onClose: () => void }) {
  const session = useSession();
  const [form, setForm] = useState({ name: '', role: 'member', tenant: suggested || session.tenant, days: '90', user: '' });
  const [admin, setAdmin] = useState(false);
  const field = (name: keyof typeof form) => ({ value: form[name], onChange: (value: string) => setForm({ ...form, [name]: value }) });
  const { name, role, user, days } = form;
  const tenant = role === 'operator' ? session.tenant : form.tenant;
  const create = useAction(
    () =>
      body(
        master.POST('/cube/key', {
          body: { name, role, tenant: tenant.trim(), user: user.trim(), admin: admin && role === 'member', expires_in_seconds: Number(days) * 86400 },
        }),
      ),
    {
      inline: true,
    },
  );
  const secret = create.data?.key?.secret;
  if (secret) {
    return (
      <Dialog key="created" title="Copy the key now" onClose={onClose}>
        <Notice tone="warn">It is shown only once. The server stores just its hash.</Notice>
        <Snippet text={secret} />
        <div className="row end">
          <Button variant="primary" onClick={onClose}>
            Done
          </Button>
        </div>
      </Dialog>
    );
  }
  return (
    <Dialog title="Create a key" onClose={onClose}>
      <Form submit="Create key" action={create} onSubmit={() => create.mutate()} onCancel={onClose}>
        <TextField label="Name" maxLength={200} placeholder="What the key is for" {...field('name')} />
        <SelectField label="Role" options={roles} hint={rights[role]} {...field('role')} />
        <div className="fields">
          <TextField label="Tenant" required list="tenants" disabled={role === 'operator'} {...field('tenant')} value={tenant} />
          <SelectField label="Expires" options={lifetimes} {...field('days')} />
        </div>
        <TextField
          label="User"
          placeholder="The key’s ID"
          hint="Owns the key’s runs and Projects. Name one if they should outlive the key."
          {...field('user')}
        />
        {role === 'member' && <Checkbox label="Administrator: may add the tenant’s agents and models" checked={admin} onChange={setAdmin} />}
      </Form>
    </Dialog>
  );
}
