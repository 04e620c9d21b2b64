import { useQuery } from '@tanstack/react-query';
import { useState } from 'react';
import { body, master, useSession, type Master } from '../../../api';
import { Async, Badge, Button, Card, Checkbox, Dialog, Facts, Form, TextArea } from '../../../components';
import { EgressLog } from '../../../components/EgressLog';
import { parseList } from '../../../lib/parse';
import { useFields } from '../../../lib/useFields';
import { hasEnded, isPaused, isRunning, type Sandbox } from '../sandbox';
import { PortsCard } from './PortsCard';
import { useUpdate } from './useUpdate';

function PolicyDialog({ sandbox, onClose }: { sandbox: Sandbox; onClose: () => void }) {
  const { allowInternetAccess = false, allowOut = [], denyOut = [], maskRequestHost, inject } = sandbox.cube_network_config ?? {};
  const [internet, setInternet] = useState(allowInternetAccess);
  const [lists, bind] = useFields({ allow: allowOut.join('\n'), deny: denyOut.join('\n') });
  // An update replaces the whole policy, so it repeats what the form does not edit.
  const policy = () => ({
    cube_network_config: { allowInternetAccess: internet, allowOut: parseList(lists.allow), denyOut: parseList(lists.deny), maskRequestHost, inject },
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
          hint="One domain, domain:port, IPv4 address or network on each line."
          {...bind('allow')}
        />
        <TextArea label="Denied destinations" className="mono" hint="The more specific entry wins, and a denial wins a tie." {...bind('deny')} />
      </Form>
    </Dialog>
  );
}

function Destinations({ list = [] }: { list?: string[] }) {
  return list.length === 0 ? <span className="muted">None</span> : <pre>{list.join('\n')}</pre>;
}

function describeRule({ methods = [], domain, paths = [], header, value }: Master['InjectRule']) {
  return `${methods.join(',')} ${domain}${paths.join(' or ')}\n  ${header}: ${value.replace(/\$\{sealed\.[\w-]+\}/g, '[hidden]')}`.trim();
}

function EgressCard({ id }: { id: string }) {
  const query = useQuery({
    queryKey: ['egress', id],
    queryFn: ({ signal }) => body(master.GET('/cube/sandbox/egress', { params: { query: { sandbox_id: id } }, signal })),
  });
  return (
    <Card title="Egress log">
      <Async query={query}>{({ entries, dropped }) => <EgressLog entries={entries} dropped={dropped} />}</Async>
    </Card>
  );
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
    <>
      <div className="columns">
        <PortsCard sandbox={sandbox} />
        <Card title="Outgoing connections" actions={edit}>
          <Facts
            items={[
              ['Internet', policy.allowInternetAccess ? <Badge tone="ok">Allowed</Badge> : <Badge>Blocked</Badge>],
              ['Allowed', <Destinations list={policy.allowOut} />],
              ['Denied', <Destinations list={policy.denyOut} />],
              ['Injected headers', <Destinations list={policy.inject?.map(describeRule)} />],
            ]}
          />
          <p className="muted small">The more specific entry wins. Private addresses are blocked unless listed.</p>
          {editing && <PolicyDialog sandbox={sandbox} onClose={() => setEditing(false)} />}
        </Card>
      </div>
      {(isRunning(sandbox) || isPaused(sandbox)) && sandbox.host_id && <EgressCard id={sandbox.sandbox_id} />}
    </>
  );
}
