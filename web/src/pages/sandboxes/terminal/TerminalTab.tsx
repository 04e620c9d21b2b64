import type { Terminal } from '@xterm/xterm';
import { useEffect, useRef, useState } from 'react';
import { Button, Checkbox, ErrorBox, StatusBadge } from '../../../components';
import { connect, type Status } from './connection';
import { openScreen } from './screen';

export default function TerminalTab({ sandboxId, visible }: { sandboxId: string; visible: boolean }) {
  const screen = useRef<HTMLDivElement>(null);
  const bar = useRef<HTMLDivElement>(null);
  const [terminal, setTerminal] = useState<Terminal>();
  const [status, setStatus] = useState<Status>({ state: 'connecting' });
  const [shells, setShells] = useState(0);
  const [screenReader, setScreenReader] = useState(false);

  useEffect(() => {
    if (!screen.current) return;
    const opened = openScreen(screen.current, () => bar.current?.querySelector('input')?.focus());
    const hangUp = connect(opened.terminal, sandboxId, setStatus);
    setTerminal(opened.terminal);
    return () => {
      hangUp();
      opened.close();
    };
  }, [sandboxId, shells]);
  useEffect(() => {
    if (visible) terminal?.focus();
  }, [terminal, visible]);
  useEffect(() => {
    if (terminal) terminal.options.screenReaderMode = screenReader;
  }, [terminal, screenReader]);

  const ended = status.state === 'exited' || status.state === 'failed';
  return (
    <div className="stack tight">
      {status.state === 'failed' && <ErrorBox error={status.error} />}
      <div className="terminal-frame">
        <div ref={screen} />
      </div>
      <div ref={bar} className="row between">
        <div className="row">
          <span role="status">
            <StatusBadge status={status.state} tone={status.state === 'connected' ? 'ok' : undefined} />{' '}
            {status.state === 'exited' &&
              (status.signal ? `The shell was killed by ${status.signal}.` : `The shell exited with status ${status.code}.`)}
          </span>
          {ended && (
            <Button small icon="terminal" onClick={() => setShells(shells + 1)}>
              New shell
            </Button>
          )}
        </div>
        <div className="row muted small terminal-help">
          <span>
            <kbd>Ctrl+.</kbd> leaves the terminal
          </span>
          <Checkbox label="Screen reader mode" checked={screenReader} onChange={setScreenReader} />
        </div>
      </div>
    </div>
  );
}
