import { useState } from 'react';
import { useSession } from '../../../api';
import { Button, Card, Dialog, Form, Icon, Snippet, TextField } from '../../../components';
import { parsePorts } from '../../../lib/parse';
import { hasEnded, type Sandbox } from '../sandbox';
import { useUpdate } from './useUpdate';

const guestPort = 49983;

/** A sandbox's pages are untrusted, so they must never share the console's host name. */
function portUrl(pattern: string, sandboxId: string, port: number): string | undefined {
  try {
    const url = new URL(pattern.replaceAll('{port}', String(port)).replaceAll('{sandbox_id}', sandboxId));
    return /^https?:$/.test(url.protocol) && url.hostname !== location.hostname ? url.href : undefined;
  } catch {
    return undefined;
  }
}

function PortLink({ sandboxId, port }: { sandboxId: string; port: number }) {
  const url = portUrl(useSession().port_url, sandboxId, port);
  if (!url) return <Snippet text={`paddock sandbox port-forward ${sandboxId} ${port}`} />;
  return (
    <a href={url} target="_blank" rel="noopener noreferrer">
      {url} <Icon name="external" />
    </a>
  );
}

function AnyPort({ sandboxId }: { sandboxId: string }) {
  const [text, setText] = useState('8080');
  const port = Number(text);
  return (
    <>
      <p>No ports are listed, so every port is reachable, except those of servers that listen only on loopback.</p>
      <div className="port-field">
        <TextField label="Port" type="number" min={1} max={65535} value={text} onChange={setText} />
      </div>
      {Number.isInteger(port) && port >= 1 && port <= 65535 && <PortLink sandboxId={sandboxId} port={port} />}
    </>
  );
}

function PortsDialog({ sandboxId, ports, onClose }: { sandboxId: string; ports: number[]; onClose: () => void }) {
  const [text, setText] = useState(ports.join(', '));
  const save = useUpdate(sandboxId, () => ({ exposed_ports: parsePorts(text) }), onClose);
  return (
    <Dialog title="Edit ports" onClose={onClose}>
      <Form submit="Save" action={save} onSubmit={() => save.mutate()} onCancel={onClose}>
        <TextField
          label="Exposed ports"
          placeholder="3000, 8080"
          hint="Only these ports will be reachable. An empty list closes all of them."
          value={text}
          onChange={setText}
        />
      </Form>
    </Dialog>
  );
}

export function PortsCard({ sandbox }: { sandbox: Sandbox }) {
  const { sandbox_id: id, exposed_ports: listed = [] } = sandbox;
  const { canWrite } = useSession();
  const [editing, setEditing] = useState(false);
  const ports = listed.filter((port) => port !== guestPort);
  if (hasEnded(sandbox)) return null;
  const edit = canWrite && (
    <Button small onClick={() => setEditing(true)}>
      Edit ports
    </Button>
  );
  return (
    <Card title="Ports" actions={edit}>
      {listed.length === 0 && <AnyPort sandboxId={id} />}
      {listed.length > 0 && ports.length === 0 && <p>No port is exposed. Add one to get its link.</p>}
      {ports.map((port) => (
        <PortLink key={port} sandboxId={id} port={port} />
      ))}
      <p className="muted small">
        {sandbox.cube_network_config?.allowPublicTraffic === false
          ? "Requests need the sandbox's traffic token in a header, so a browser cannot open these links."
          : 'Anyone who has a link and can reach the proxy can open it.'}
      </p>
      {editing && <PortsDialog sandboxId={id} ports={ports} onClose={() => setEditing(false)} />}
    </Card>
  );
}
