import { useEffect, useState } from 'react';
import { useAction } from '../../api';
import { ssoEnabled, startSso } from '../../api/sso';
import { Form, TextField } from '../../components';
import { useConnected } from '../../lib/hooks';

/** Shows nothing unless the master offers single sign-on. */
export function SsoForm() {
  const [enabled, setEnabled] = useState(false);
  const [tenant, setTenant] = useState('');
  const action = useAction(() => startSso(tenant.trim()), { inline: true });
  const connected = useConnected();
  // Not a query, because each change of the login clears those.
  useEffect(() => {
    if (connected) ssoEnabled().then(setEnabled, () => undefined); // a key still works
  }, [connected]);
  if (!enabled) return null;
  return (
    <>
      <Form submit="Use single sign-on" action={action} onSubmit={() => action.mutate()}>
        <TextField label="Tenant" placeholder="Optional" hint="If you belong to several." value={tenant} onChange={setTenant} />
      </Form>
      <hr />
    </>
  );
}
