import { useQuery } from '@tanstack/react-query';
import { useState } from 'react';
import { useLocation } from 'wouter';
import { body, master, useAction, type Master } from '../../api';
import { Async, Checkbox, Dialog, Facts, Form } from '../../components';
import { capitalize, formatBytes, plural } from '../../lib/format';
import { useFields } from '../../lib/useFields';
import { IdList } from './IdList';
import { credentials, noCredentials, RegistryFields } from './RegistryFields';
import { jobHref, templateHref, templateName, type Template } from './template';

function Plan({ plan }: { plan: Master['RedoPlan'] }) {
  const hosts = (holds: boolean) => {
    const ids = plan.targets.filter((target) => target.holds === holds).map((target) => target.node_id);
    return ids.length > 0 && <IdList ids={ids} />;
  };
  return (
    <Facts
      items={[
        ['Artifact', plan.rebuild ? 'Will be rebuilt' : 'Will be reused'],
        ['Reason', plan.rebuild && capitalize(plan.why)],
        ['Copied to', hosts(false)],
        ['Already on', hosts(true)],
        ['To transfer', plan.rebuild ? 'Unknown until it is rebuilt' : formatBytes(plan.bytes_to_move)],
        ['Also used by', plan.shared_templates?.length ? <IdList ids={plan.shared_templates} href={templateHref} /> : undefined],
        ['Not affected', plan.sandboxes > 0 && plural(plan.sandboxes, 'running sandbox', 'running sandboxes')],
      ]}
    />
  );
}

export function RedoDialog({ template, onClose }: { template: Template; onClose: () => void }) {
  const [, navigate] = useLocation();
  const [failedOnly, setFailedOnly] = useState(false);
  const [registry, bind] = useFields(noCredentials);
  const request = { template_id: template.template_id, failed_only: failedOnly };
  const plan = useQuery({
    queryKey: ['redo-plan', request],
    queryFn: async ({ signal }) => (await body(master.POST('/cube/template/redo', { body: { ...request, dry_run: true }, signal }))).plan!,
    refetchInterval: false,
    gcTime: 0,
  });
  const redo = useAction(() => body(master.POST('/cube/template/redo', { body: { ...request, ...credentials(registry) } })), { inline: true });
  return (
    <Dialog title={`Redo ${templateName(template)}?`} onClose={onClose}>
      <Form
        submit="Redo"
        action={redo}
        disabled={!plan.isSuccess}
        onSubmit={() => redo.mutate(undefined, { onSuccess: ({ job }) => navigate(jobHref(job?.job_id)) })}
        onCancel={onClose}
      >
        <p>A redo sends the template to its hosts again, and rebuilds its artifact if that is lost.</p>
        {template.replicas?.some((replica) => replica.status !== 'READY') && (
          <Checkbox label="Only the hosts where it failed" checked={failedOnly} onChange={setFailedOnly} />
        )}
        <Async query={plan}>{(loaded) => <Plan plan={loaded} />}</Async>
        {plan.data?.rebuild && <RegistryFields bind={bind} />}
      </Form>
    </Dialog>
  );
}
