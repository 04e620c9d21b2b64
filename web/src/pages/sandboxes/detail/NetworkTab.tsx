import { useState } from 'react';
import { useSession } from '../../../api';
import { Badge, Button, Card, Checkbox, Dialog, Facts, Form, TextArea } from '../../../components';
import { parseList } from '../../../lib/parse';
import { useFields } from '../../../lib/useFields';
import { hasEnded, type Sandbox } from '../sandbox';
import { PortsCard } from './PortsCard';
import { useUpdate } from './useUpdate';

function PolicyDialog({ sandbox, onClose }: { sandbox: Sandbox; onClose: () => void }) {
  const { allowInternetAccess = false, allowOut = [], denyOut = [], maskRequestHost } = sandbox.cube_network_config ?? {};
  const [internet, setInternet] = useState(allowInternetAccess);
  const [lists, bind] = useFields({ allow: allowOut.join('\n'), deny: denyOut.join('\n') });
  // An update replaces the whole policy, so it repeats what the form does not edit.
  const policy = () => ({
    cube_network_config: { allowInternetAccess: internet, allowOut: parseList(lists.allow), denyOut: parseList(lists.deny), maskRequestHost },
  });
  const save = useUpdate(sandbox.sandbox_id, policy, onClose);
  return (
    <Dialog title="Edit the network policy" onClose={onClose}>
      <Form submit="Save" action={save} onSubmit={() => save.mutate()} onCancel={onClose}>
        <Checkbox label="Allow internet access" checked={internet} onChange={setInternet} />
        <TextArea
          label="Allowed destinations"
          className="mono"
          placeholder="*.example.com"
          hint="One domain, IPv4 address or network on each line."
          {...bind('allow')}
        />
        <TextArea label="Denied destinations" className="mono" hint="A destination that is in both lists is allowed." {...bind('deny')} />
      </Form>
    </Dialog>
  );
}

function Destinations({ list = [] }: { list?: string[] }) {
  return list.length === 0 ? <span className="muted">None</span> : <pre>{list.join('\n')}</pre>;
}

export function NetworkTab({ sandbox }: { sandbox: Sandbox }) {
  const { canWrite } = useSession();
  const [editing, setEditing] = useState(false);
  const policy = sandbox.cube_network_config ?? {};
  const edit = canWrite && !hasEnded(sandbox) && (
    <Button small onClick={() => setEditing(true)}>
      Edit policy
    </Button>
  );
  return (
    <div className="columns">
      <PortsCard sandbox={sandbox} />
      <Card title="Outgoing connections" actions={edit}>
        <Facts
          items={[
            ['Internet', policy.allowInternetAccess ? <Badge tone="ok">Allowed</Badge> : <Badge>Blocked</Badge>],
            ['Allowed', <Destinations list={policy.allowOut} />],
            ['Denied', <Destinations list={policy.denyOut} />],
          ]}
        />
        <p className="muted small">The allowed list takes precedence. Private addresses are blocked unless it names them.</p>
        {editing && <PolicyDialog sandbox={sandbox} onClose={() => setEditing(false)} />}
      </Card>
    </div>
  );
}
