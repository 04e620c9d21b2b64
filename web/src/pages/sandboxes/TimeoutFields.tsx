import { Checkbox, SelectField, TextField } from '../../components';
import type { Bind } from '../../lib/useFields';
import type { Sandbox } from './sandbox';

export interface TimeoutForm {
  minutes: string;
  onTimeout: string;
  autoResume: string;
}

export function timeoutForm(sandbox?: Sandbox): TimeoutForm {
  return {
    minutes: sandbox && sandbox.timeout > 0 ? String(Number((sandbox.timeout / 60).toFixed(2))) : '',
    onTimeout: sandbox?.on_timeout === 'pause' ? 'pause' : 'kill',
    autoResume: sandbox?.auto_resume ? 'yes' : '',
  };
}

/** The timeout is never 0, which would expire the sandbox at once. */
export function timeoutRequest({ minutes, onTimeout, autoResume }: TimeoutForm) {
  return { timeout: minutes === '' ? -1 : Math.max(Math.round(Number(minutes) * 60), 1), on_timeout: onTimeout, auto_resume: autoResume !== '' };
}

const outcomes = [
  ['kill', 'Delete the sandbox'],
  ['pause', 'Pause the sandbox'],
] as const;

export function TimeoutFields({ bind }: { bind: Bind<keyof TimeoutForm> }) {
  const autoResume = bind('autoResume');
  return (
    <>
      <div className="fields">
        <TextField label="Idle timeout (minutes)" type="number" min={0.01} step="any" placeholder="None" {...bind('minutes')} />
        <SelectField label="When it expires" options={outcomes} {...bind('onTimeout')} />
      </div>
      <Checkbox
        label="Resume when a request reaches one of its ports"
        checked={autoResume.value !== ''}
        onChange={(checked) => autoResume.onChange(checked ? 'yes' : '')}
      />
    </>
  );
}
