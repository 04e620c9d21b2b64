import { Component, type ReactNode } from 'react';
import { faultOf } from '../api';
import { ErrorBox } from '../components';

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
    if (!this.state.failure) return this.props.children;
    const fault = { code: '', message: 'This page could not be shown', cause: faultOf(this.state.failure.error).message, remedy: 'Reload it. The server may have been restarted or upgraded.' };
    return <ErrorBox error={fault} onRetry={() => location.reload()} />;
  }
}
