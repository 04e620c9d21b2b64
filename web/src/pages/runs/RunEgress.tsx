import { useQuery } from '@tanstack/react-query';
import { useState } from 'react';
import { body, cloud } from '../../api';
import { Async, Button, Dialog } from '../../components';
import { EgressLog } from '../../components/EgressLog';
import { useRunPath, type Run } from './api';

function Log({ id }: { id: string }) {
  const path = useRunPath(id);
  const query = useQuery({
    queryKey: ['run-egress', id],
    queryFn: ({ signal }) => body(cloud.GET('/api/v1/tenants/{tenant}/runs/{run}/egress', { params: { path }, signal })),
  });
  return <Async query={query}>{({ entries, dropped }) => <EgressLog entries={entries} dropped={dropped} />}</Async>;
}

/** What the run could not reach, and a button that opens its egress log. */
export function RunEgress({ run }: { run: Run }) {
  const [open, setOpen] = useState(false);
  const blocked = run.egress?.blocked ?? [];
  return (
    <>
      {blocked.length > 0 && `Blocked ${blocked.slice(0, 2).join(', ')}${blocked.length > 2 ? ' and more' : ''} `}
      <Button small onClick={() => setOpen(true)}>
        Egress log
      </Button>
      {open && (
        <Dialog title="Egress log of the run" wide onClose={() => setOpen(false)}>
          <Log id={run.id} />
        </Dialog>
      )}
    </>
  );
}
