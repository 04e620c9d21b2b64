import { Suspense, useEffect, useRef } from 'react';
import { Redirect, Route, Switch, useLocation } from 'wouter';
import { useAction, useSession } from '../api';
import { followEvents } from '../api/events';
import { logOut } from '../api/session';
import { Badge, Button, Loading } from '../components';
import { cancelConfirm, ConfirmHost } from '../components/Dialog';
import { clearToasts, ToastHost } from '../components/Toast';
import { setTheme, useTheme } from '../lib/theme';
import { routes } from '../routes';
import { PageBoundary } from './PageBoundary';
import { Search } from './Search';
import { Sidebar } from './Sidebar';

function TopBar() {
  const { tenant, role } = useSession();
  const other = useTheme() === 'dark' ? 'light' : 'dark';
  const leave = useAction(logOut);
  return (
    <header className="topbar">
      <Search />
      <span className="account">
        <span className="truncate" title="Tenant">
          {tenant}
        </span>
        <Badge>{role}</Badge>
      </span>
      <Button variant="ghost" icon={other === 'dark' ? 'moon' : 'sun'} aria-label={`Use the ${other} theme`} onClick={() => setTheme(other)} />
      <Button variant="ghost" icon="logout" aria-label="Log out" onClick={() => leave.mutate()} />
    </header>
  );
}

export function Shell() {
  const [location] = useLocation();
  const main = useRef<HTMLElement>(null);

  useEffect(() => clearToasts, []);
  useEffect(() => followEvents(), []);
  useEffect(
    () => () => {
      cancelConfirm();
      scrollTo(0, 0);
      // If the focused link went away with its page, the keyboard continues in the new one.
      if (document.activeElement === document.body) main.current?.focus({ preventScroll: true });
    },
    [location],
  );

  return (
    <div className="shell">
      <button type="button" className="button skip" onClick={() => main.current?.focus()}>
        Skip to content
      </button>
      <Sidebar />
      <TopBar />
      <main ref={main} tabIndex={-1} className="stack">
        <PageBoundary location={location}>
          <Suspense fallback={<Loading />}>
            <Switch>
              <Route path="/login">
                <Redirect to="/" replace />
              </Route>
              {routes.map(({ path, Page }) => (
                <Route key={path} path={path}>
                  <Page />
                </Route>
              ))}
            </Switch>
          </Suspense>
        </PageBoundary>
      </main>
      <ConfirmHost />
      <ToastHost />
    </div>
  );
}
