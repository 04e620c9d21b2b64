import { useEffect, useRef, useState, type KeyboardEvent } from 'react';
import { Checkbox, ErrorBox, StatusBadge } from '../../../components';
import { connect, type Status } from './connection';

export default function ScreenTab({ sandboxId }: { sandboxId: string }) {
  const screen = useRef<HTMLDivElement>(null);
  const bar = useRef<HTMLDivElement>(null);
  const [status, setStatus] = useState<Status>({ state: 'connecting' });
  const [control, setControl] = useState(false);
  const [retries, setRetries] = useState(0);

  useEffect(() => {
    if (screen.current) return connect(screen.current, sandboxId, control, setStatus);
  }, [sandboxId, control, retries]);

  // The screen takes every other key, including Tab. Ending control also releases the keys that are down.
  function leave(event: KeyboardEvent) {
    if (!event.ctrlKey || event.key !== '.') return;
    event.stopPropagation();
    setControl(false);
    bar.current?.querySelector('input')?.focus();
  }

  return (
    <>
      {status.state === 'failed' && <ErrorBox error={status.error} onRetry={() => setRetries(retries + 1)} />}
      <div hidden={status.state === 'failed'}>
        <div className="stack tight">
          <div className="terminal-frame" onKeyDownCapture={leave}>
            <div ref={screen} role="application" aria-label="The sandbox's screen" />
          </div>
          <div ref={bar} className="row between">
            <span role="status">
              <StatusBadge status={status.state} tone={status.state === 'connected' ? 'ok' : undefined} />
            </span>
            <div className="row muted small terminal-help">
              {control && (
                <span>
                  <kbd>Ctrl+.</kbd> ends control
                </span>
              )}
              <Checkbox label="Control the mouse and keyboard" checked={control} onChange={setControl} />
            </div>
          </div>
        </div>
      </div>
    </>
  );
}
