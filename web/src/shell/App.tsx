import { login, SessionContext } from '../api/session';
import { Loading } from '../components';
import { useConnected } from '../lib/hooks';
import { useStore } from '../lib/store';
import { LoginPage } from '../pages/login/LoginPage';
import { Shell } from './Shell';

export function App() {
  const current = useStore(login);
  const connected = useConnected();
  return (
    <>
      <div role="status">
        {!connected && (
          <div className="connection tone-warn">
            <span className="spinner" />
            Connection lost. Reconnecting…
          </div>
        )}
      </div>
      {current.state === 'checking' && <Loading />}
      {current.state === 'out' && <LoginPage expired={current.expired} error={current.error} />}
      {current.state === 'in' && (
        <SessionContext key={current.session.key_id} value={current.session}>
          <Shell />
        </SessionContext>
      )}
    </>
  );
}
