import { useQuery } from '@tanstack/react-query';
import { useState } from 'react';
import { useLocation } from 'wouter';
import { body, master, useAction, type Master } from '../../api';
import { Async, Checkbox, Dialog, Facts, Form, Notice } from '../../components';
import { formatBytes } from '../../lib/format';
import { sandboxHref } from '../sandboxes/sandbox';
import { IdList } from './IdList';
import { jobHref, templateName, type Template } from './template';

const blockers: Record<string, string> = {
  template_in_use: 'The template is in use. Delete its sandboxes and snapshots first.',
  attempt_in_progress: 'A build of the template is running. Wait for it, or cancel it.',
};

const userHref = (id: string) => (id.startsWith('snap-') ? undefined : sandboxHref(id));

function Plan({
  plan: { hosts = [], users = [], jobs = [], freed_bytes: freed = 0, blocked_by: blocker },
}: {
  plan: Master['TemplateDeleteAnswer'];
}) {
  return (
    <>
      {blocker && <Notice tone="warn">{blockers[blocker] ?? `The server would reject the deletion with ${blocker}.`}</Notice>}
      <Facts
        items={[
          ['Used by', users.length > 0 && <IdList ids={users} href={userHref} />],
          ['Running builds', jobs.length > 0 && <IdList ids={jobs} href={jobHref} />],
          ['Removed from', hosts.length > 0 && <IdList ids={hosts} />],
          ['Space freed', freed > 0 ? formatBytes(freed) : 'None'],
        ]}
      />
    </>
  );
}

export function DeleteDialog({ template, onClose }: { template: Template; onClose: () => void }) {
  const [, navigate] = useLocation();
  const [force, setForce] = useState(false);
  const request = { template_id: template.template_id ?? '', force };
  const plan = useQuery({
    queryKey: ['delete-plan', request],
    queryFn: ({ signal }) => body(master.DELETE('/cube/template', { body: { ...request, dry_run: true }, signal })),
    gcTime: 0,
  });
  const remove = useAction(() => body(master.DELETE('/cube/template', { body: request })), {
    inline: true,
    done: ({ outcome }) => (outcome === 'deleted' ? 'Template deleted' : 'The deletion will finish when the remaining hosts respond'),
  });
  return (
    <Dialog title={`Delete ${templateName(template)}?`} onClose={onClose}>
      <Form
        submit="Delete"
        danger
        action={remove}
        disabled={!plan.isSuccess || Boolean(plan.data.blocked_by)}
        onSubmit={() => remove.mutate(undefined, { onSuccess: () => navigate('/templates') })}
        onCancel={onClose}
      >
        <p>No more sandboxes can be created from it. This cannot be undone.</p>
        <Async query={plan}>{(loaded) => <Plan plan={loaded} />}</Async>
        {(force || Boolean(plan.data?.jobs?.length)) && <Checkbox label="Cancel the running build" checked={force} onChange={setForce} />}
      </Form>
    </Dialog>
  );
}
