import { Badge, Icon } from '../../components';
import { formatDuration } from '../../lib/format';
import { withoutColors } from '../../lib/reveal';
import type { Run } from './api';
import { Code, Revealed } from './code/Code';
import { CheckBadge } from './RunStatus';

/** The run's check command, with its result and the end of its output. */
export function Check({ run }: { run: Run }) {
  const { check, checkResult: { state, exitCode = 0, milliseconds = 0, output = '' } = {} } = run;
  if (!check) return null;
  const facts = [exitCode !== 0 && `exit ${exitCode}`, milliseconds > 0 && formatDuration(milliseconds), !state && 'runs after the agent'];
  const ended = state !== undefined && state !== 'running';
  return (
    <details className="card outcome check" open={ended && state !== 'passed'}>
      <summary className="row">
        <Icon name="right" />
        {state ? <CheckBadge run={run} /> : <Badge>Check</Badge>}
        <code className="grow truncate">
          <Revealed text={check} />
        </code>
        <span className="muted nowrap">{facts.filter(Boolean).join(' · ')}</span>
      </summary>
      <div className="check-output" role="region" aria-label="Output of the check" tabIndex={0}>
        <Code text={withoutColors(output).trimEnd() || (ended ? 'The command printed nothing.' : 'The output appears when the check ends.')} />
      </div>
    </details>
  );
}
