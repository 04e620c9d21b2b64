import { useState } from 'react';
import { hasStatus, useAction } from '../../api';
import { logIn } from '../../api/session';
import { ErrorBox, Form, Notice, Snippet, TextField } from '../../components';
import { useTitle } from '../../lib/hooks';
import { Logo } from '../../shell/Logo';
import { SsoForm } from './SsoForm';

// The API's own remedy is about flags and headers.
const invalidKey = {
  code: 'unauthenticated',
  message: 'The key was not accepted',
  cause: 'It is mistyped, expired or revoked.',
  remedy: "Use a key from `paddock key create`, or the operator's key, which is in `secrets/api-key` of the data directory.",
};

/** `error` is why a one-time link, a single sign-on or the session check failed. */
export function LoginPage({ expired, error }: { expired?: boolean; error?: unknown }) {
  useTitle('Log in');
  const [key, setKey] = useState('');
  const action = useAction(() => logIn({ key: key.trim() }), { inline: true });
  const failure = hasStatus(action.error, 401) ? invalidKey : action.error;
  return (
    <main className="login">
      <Logo />
      <div className="card stack">
        <h1>Log in</h1>
        {expired && <Notice>Your session has ended. Log in again to continue.</Notice>}
        {action.isIdle && error != null && <ErrorBox error={error} />}
        <SsoForm />
        <Form submit="Log in" action={{ isPending: action.isPending, error: failure }} onSubmit={() => action.mutate()}>
          <TextField
            label="API key"
            type="password"
            autoComplete="current-password"
            hint="The console has the same rights as this key."
            value={key}
            onChange={setKey}
          />
        </Form>
        <hr />
        <p className="muted">Or get a one-time link from the command line:</p>
        <Snippet text="paddock ui" />
      </div>
    </main>
  );
}
