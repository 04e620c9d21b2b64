import { apiFetch } from '../../../api';
import { LogView, readText, type LogSource } from '../../../components';
import { isPaused, isRunning, type Sandbox } from '../sandbox';
import { NotRunning } from './NotRunning';

export function LogsTab({ sandbox }: { sandbox: Sandbox }) {
  if (!isRunning(sandbox) && !isPaused(sandbox)) return <NotRunning sandbox={sandbox} purpose="read its log" />;
  const source: LogSource = async (append, signal) => {
    const params = { sandbox_id: sandbox.sandbox_id, tail: 2000, follow: isRunning(sandbox) };
    await readText(await apiFetch('/master/cube/sandbox/logs', { params, signal }), append);
  };
  return <LogView key={sandbox.generation} label="Output of the start command" source={source} empty="The start command has written nothing." />;
}
