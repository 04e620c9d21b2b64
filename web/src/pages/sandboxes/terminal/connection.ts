import type { Terminal } from '@xterm/xterm';
import { apiUrl, type Fault } from '../../../api';
import { backoff } from '../../../lib/sleep';

export type Status =
  { state: 'connecting' | 'connected' | 'reconnecting' } | { state: 'exited'; code: number; signal?: string } | { state: 'failed'; error: Fault };

type ServerMessage =
  | { type: 'ready'; terminal: string; resumed: boolean; offset: number }
  | { type: 'exit'; code: number; signal?: string }
  | { type: 'error'; error: Fault & { retryable?: boolean } };
type ClientMessage = { type: 'resize'; columns: number; rows: number } | { type: 'ack'; offset: number } | { type: 'close' };

const maxFrameBytes = 64 * 1024;
const ackInterval = 32 * 1024; // bytes; well below the server's window
const maxRefusals = 15;

/** Connects a terminal to a shell in a sandbox, and reconnects until the shell ends. Returns a function that hangs up. */
export function connect(terminal: Terminal, sandboxId: string, onStatus: (status: Status) => void): () => void {
  let socket: WebSocket;
  let shell: string | undefined;
  let received = 0;
  let acknowledged = 0;
  let attempt = 0;
  let refusals = 0;
  let ended = false;
  let retry: number | undefined;

  const send = (message: ClientMessage, to = socket) => {
    if (to.readyState === WebSocket.OPEN) to.send(JSON.stringify(message));
  };
  const sendSize = () => send({ type: 'resize', columns: terminal.cols, rows: terminal.rows });
  const sendInput = (bytes: Uint8Array<ArrayBuffer>) => {
    for (let at = 0; at < bytes.length && socket.readyState === WebSocket.OPEN; at += maxFrameBytes)
      socket.send(bytes.subarray(at, at + maxFrameBytes));
  };

  function onControl(message: ServerMessage) {
    // After a restart, the master can be back before the sandbox's host. It closes the socket, which starts another attempt.
    if (message.type === 'error' && message.error.retryable && attempt > 0 && refusals++ < maxRefusals) return;
    if (message.type !== 'ready') {
      ended = true;
      onStatus(message.type === 'exit' ? { state: 'exited', code: message.code, signal: message.signal } : { state: 'failed', error: message.error });
      return;
    }
    if (shell && !message.resumed) {
      // Leave whatever screen and modes the lost shell's programs had set.
      terminal.write('\x1bc[The previous shell was lost. This is a new one.]\r\n');
    } else if (shell && message.offset > received) {
      terminal.write(`\r\n[${message.offset - received} bytes of output were lost.]\r\n`);
    }
    shell = message.terminal;
    received = acknowledged = message.offset;
    attempt = refusals = 0;
    sendSize();
    onStatus({ state: 'connected' });
  }

  function open() {
    const resume = shell ? { terminal: shell, offset: received } : {};
    const current = new WebSocket(
      apiUrl('/terminal', { sandbox_id: sandboxId, columns: terminal.cols, rows: terminal.rows, ...resume }).replace(/^http/, 'ws'),
    );
    socket = current;
    current.binaryType = 'arraybuffer';
    current.onmessage = ({ data }: MessageEvent<string | ArrayBuffer>) => {
      if (typeof data === 'string') return onControl(JSON.parse(data) as ServerMessage);
      received += data.byteLength;
      if (received - acknowledged < ackInterval) return terminal.write(new Uint8Array(data));
      const offset = (acknowledged = received);
      // The server sends more only as output is acknowledged, so a flood cannot outrun the screen.
      terminal.write(new Uint8Array(data), () => send({ type: 'ack', offset }, current));
    };
    current.onclose = () => {
      if (ended) return;
      onStatus({ state: 'reconnecting' });
      retry = setTimeout(open, backoff(attempt++));
    };
  }

  const listeners = [
    terminal.onData((text) => sendInput(new TextEncoder().encode(text))),
    terminal.onBinary((text) => sendInput(Uint8Array.from(text, (character) => character.charCodeAt(0)))),
    terminal.onResize(sendSize),
  ];
  onStatus({ state: 'connecting' });
  open();

  return () => {
    ended = true;
    clearTimeout(retry);
    for (const listener of listeners) listener.dispose();
    socket.onmessage = null;
    send({ type: 'close' });
    socket.close();
  };
}
