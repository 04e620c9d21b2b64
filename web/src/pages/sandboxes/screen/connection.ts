import RFB from '@novnc/novnc';
import { apiUrl, type Fault } from '../../../api';
import { backoff } from '../../../lib/sleep';

export type Status = { state: 'connecting' | 'connected' | 'reconnecting' } | { state: 'failed'; error: Fault };

const maxRefusals = 15;
const unreadable: Fault = {
  code: 'stream_closed',
  message: 'The sandbox sent data that the viewer cannot show',
  remedy: "Connect again. If that fails, check the sandbox's `x11vnc`.",
};

/** Shows a sandbox's screen in an element, and reconnects until an error ends it. Returns a function that disconnects. */
export function connect(element: HTMLElement, sandboxId: string, control: boolean, onStatus: (status: Status) => void): () => void {
  let close: () => void;
  let attempt = 0;
  let refusals = 0;
  let wasConnected = false;
  let ended = false;
  let retry: number | undefined;

  function open() {
    const socket = new WebSocket(apiUrl('/screen', { sandbox_id: sandboxId, control }).replace(/^http/, 'ws'));
    let viewer: RFB | undefined;
    let error: (Fault & { retryable?: boolean }) | undefined;
    close = () => (viewer ? viewer.disconnect() : socket.close());

    // noVNC gets the socket with the first data, because it cannot read the server's errors.
    function show(first: MessageEvent) {
      viewer = Object.assign(new RFB(element, socket), { background: 'none', scaleViewport: true, viewOnly: !control, focusOnClick: control });
      viewer.addEventListener('connect', () => {
        attempt = refusals = 0;
        wasConnected = true;
        if (control) viewer?.focus({ preventScroll: true });
        onStatus({ state: 'connected' });
      });
      viewer.addEventListener('disconnect', () => {
        viewer = undefined;
        if (socket.readyState !== WebSocket.CLOSED) error ??= unreadable; // noVNC itself gave up
      });
      first.stopImmediatePropagation();
      socket.onmessage?.(first);
    }

    socket.binaryType = 'arraybuffer';
    socket.addEventListener('message', (event: MessageEvent<string | ArrayBuffer>) => {
      if (typeof event.data === 'string') {
        event.stopImmediatePropagation();
        error = (JSON.parse(event.data) as { error: Fault }).error;
      } else if (!viewer) {
        show(event);
      }
    });
    socket.addEventListener('close', () => {
      if (ended) return;
      // After a restart, the master can be back before the sandbox's host.
      if (error && !(error.retryable && wasConnected && refusals++ < maxRefusals)) return onStatus({ state: 'failed', error });
      onStatus({ state: 'reconnecting' });
      retry = setTimeout(open, backoff(attempt++));
    });
  }

  onStatus({ state: 'connecting' });
  open();
  return () => {
    ended = true;
    clearTimeout(retry);
    close();
  };
}
