import { useState } from 'react';
import { master, useAction, type Master } from '../../api';
import { Checkbox, Dialog, Form, TextField } from '../../components';
import { grants, limits } from './quota';

const noQuota: Master['TenantQuota'] = { sandboxes: 0, cpu_millis: 0, memory_bytes: 0, disk_bytes: 0, storage_bytes: 0, creates_per_second: 0 };
const usualGrants: Master['TenantGrants'] = {
  sandboxes: true,
  hosts: false,
  drivers: false,
  host_mounts: false,
  capabilities: false,
  private_networks: false,
  run_templates: false,
};

/** Creates a tenant, or changes one. It sends only the edited settings, so it undoes nobody else's change. */
export function TenantDialog({ tenant, onClose }: { tenant?: Master['Tenant']; onClose: () => void }) {
  const [name, setName] = useState(tenant?.name ?? '');
  const [typed, setTyped] = useState<Record<string, string>>({});
  const [granted, setGranted] = useState<Record<string, boolean>>({});
  const quota = Object.fromEntries(
    limits.filter((limit) => limit.name in typed).map((limit) => [limit.name, Math.ceil(Number(typed[limit.name]) * limit.unit)]),
  );
  const save = useAction(
    () =>
      tenant
        ? master.POST('/cube/tenant/update', { body: { name, quota, grants: granted } })
        : master.POST('/cube/tenant', { body: { name, quota: { ...noQuota, ...quota }, grants: { ...usualGrants, ...granted } } }),
    { inline: true, done: `${tenant ? 'Saved' : 'Created'} ${name}`, onSuccess: onClose },
  );
  const edited = tenant ? Object.keys({ ...typed, ...granted }).length > 0 : true;
  return (
    <Dialog title={tenant ? `Edit ${tenant.name}` : 'Create a tenant'} onClose={onClose}>
      <Form submit={tenant ? 'Save' : 'Create tenant'} disabled={!edited} action={save} onSubmit={() => save.mutate()} onCancel={onClose}>
        {!tenant && (
          <TextField
            label="Name"
            required
            maxLength={63}
            hint="Lowercase letters, digits and dashes. It cannot be changed."
            value={name}
            onChange={setName}
          />
        )}
        <fieldset className="settings">
          <legend>Quota</legend>
          <div className="fields">
            {limits.map(({ name, field, unit }) => (
              <TextField
                key={name}
                label={field}
                type="number"
                min={0}
                step={unit === 1 ? 1 : 'any'}
                placeholder="No limit"
                value={typed[name] ?? String((tenant?.quota[name] ?? 0) / unit || '')}
                onChange={(value) => setTyped({ ...typed, [name]: value })}
              />
            ))}
          </div>
          {tenant && <span className="muted small">A lower quota stops nothing that already runs.</span>}
        </fieldset>
        <fieldset className="settings">
          <legend>Grants</legend>
          {grants.map(([grant, allows]) => (
            <Checkbox
              key={grant}
              label={allows}
              checked={granted[grant] ?? (tenant?.grants ?? usualGrants)[grant] ?? false}
              onChange={(on) => setGranted({ ...granted, [grant]: on })}
            />
          ))}
        </fieldset>
      </Form>
    </Dialog>
  );
}
