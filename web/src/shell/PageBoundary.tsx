import { Component, useEffect, type ReactNode } from 'react';
import { apiFetch, faultOf } from '../api';
import { connected } from '../api/http';
import { ErrorBox } from '../components';

// A browser never imports a module again after it has failed, so only a reload helps.
// If the cause is an outage, the reload happens by itself when the server is back.
function Failure({ error }: { error: unknown }) {
  useEffect(() => {
    apiFetch('/session').catch(() => {}); // only to notice an outage
    return connected.subscribe(() => connected.get() && location.reload());
  }, []);
  const fault = {
    code: '',
    message: 'This page could not be shown',
    cause: faultOf(error).message,
    remedy: 'Reload it. The server may have been restarted or upgraded.',
  };
  return <ErrorBox error={fault} onRetry={() => location.reload()} />;
}

interface Props {
  location: string;
  children: ReactNode;
}

interface State {
  location: string;
  failure?: { error: unknown };
}

/** Keeps the navigation working when a page fails to load or render. */
export class PageBoundary extends Component<Props, State> {
  override state: State = { location: this.props.location };

  static getDerivedStateFromError(error: unknown) {
    return { failure: { error } };
  }

  static getDerivedStateFromProps({ location }: Props, state: State) {
    return location === state.location ? null : { location, failure: undefined };
  }

  override render() {
    return this.state.failure ? <Failure error={this.state.failure.error} /> : this.props.children;
  }
}
