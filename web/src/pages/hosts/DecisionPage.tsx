import { useQuery } from '@tanstack/react-query';
import { useParams } from 'wouter';
import { body, master, useSession, type Master } from '../../api';
import { Async, Empty, Id, LinkButton, PageHeader, RelativeTime, Segmented } from '../../components';
import { useParam } from '../../lib/hooks';
import { Explanation } from './Explanation';

/** The address of a dry run of the same request, or undefined if the form cannot express it. */
function dryRunOf({ request, clipped }: Master['Decision']): string | undefined {
  const { template_id = '', resources, instance_type = '', driver = '', distribution_scope = [], affinity, direct_host, seed } = request;
  if (affinity ?? direct_host ?? clipped ?? resources.gpus) return undefined;
  const sizes = { cpu: String(resources.milli_cpu / 1000), memory: String(Math.ceil(resources.mem_bytes / 2 ** 20)) };
  return `/placement?${new URLSearchParams({ template: template_id, ...sizes, type: instance_type, driver, hosts: distribution_scope.join(','), seed })}`;
}

/** The recorded decisions for one sandbox. */
export default function DecisionPage() {
  const { id } = useParams<{ id: string }>();
  const { isOperator } = useSession();
  const [attempt, setAttempt] = useParam('attempt');
  const query = useQuery({
    queryKey: ['decisions', id],
    queryFn: async ({ signal }) => (await body(master.GET('/cube/sandbox/decisions', { params: { query: { sandbox_id: id } }, signal }))).data,
    refetchInterval: 5000,
  });
  const attempts = query.data ?? [];
  const decision = attempts.find((each) => String(each.attempt) === attempt) ?? attempts.at(-1);
  const again = isOperator && decision && dryRunOf(decision);
  const description = (
    <>
      Sandbox <Id id={id} href={`/sandboxes/${id}`} />
      {decision && (
        <>
          , decided <RelativeTime at={decision.at} />
        </>
      )}
    </>
  );
  const empty = (
    <div className="card">
      <Empty icon="placement" title="No decision is recorded">
        The sandbox is still waiting for one, or ended before the scheduler saw it.
      </Empty>
    </div>
  );
  return (
    <>
      <PageHeader
        title={!decision ? 'Placement' : decision.host_id ? 'Why here?' : 'Why nowhere?'}
        crumbs={isOperator ? [{ label: 'Placement', href: '/placement' }] : undefined}
        description={description}
        actions={again && <LinkButton href={again}>Where would it go now?</LinkButton>}
      />
      {attempts.length > 1 && (
        <Segmented
          label="Attempt"
          value={String(decision?.attempt)}
          options={attempts.map((each) => [String(each.attempt), `Attempt ${each.attempt}`])}
          onChange={setAttempt}
        />
      )}
      <Async query={query} empty={empty}>
        {() => decision && <Explanation decision={decision} parts={decision.parts} runner_up_parts={decision.runner_up_parts} />}
      </Async>
    </>
  );
}
