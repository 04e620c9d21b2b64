import { TextField } from '../../components';
import type { Bind } from '../../lib/useFields';

export const noCredentials = { username: '', password: '' };

export const credentials = ({ username, password }: typeof noCredentials) => ({
  registry_username: username || undefined,
  registry_password: password || undefined,
});

export function RegistryFields({ bind }: { bind: Bind<keyof typeof noCredentials> }) {
  return (
    <div className="fields">
      <TextField label="Registry user" hint="For a private image." {...bind('username')} />
      <TextField label="Registry password" type="password" autoComplete="new-password" hint="It is never stored." {...bind('password')} />
    </div>
  );
}
