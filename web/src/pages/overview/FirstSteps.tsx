import { useQuery } from '@tanstack/react-query';
import type { ReactNode } from 'react';
import { body, master, useSession } from '../../api';
import { Async, Badge, Card, LinkButton, Notice, Snippet } from '../../components';

interface StepProps {
  title: string;
  command: string;
  action: string;
  href: string;
  state: 'done' | 'next' | 'later';
  children: ReactNode;
}

function Step({ title, command, action, href, state, children }: StepProps) {
  const { canWrite } = useSession();
  return (
    <li>
      <div className="stack tight">
        <div className="row">
          <h3>{title}</h3>
          {state === 'done' && <Badge tone="ok">Done</Badge>}
        </div>
        <p className="muted">{children}</p>
        <Snippet text={command} />
      </div>
      {canWrite && (
        <LinkButton href={href} variant={state === 'next' ? 'primary' : undefined}>
          {action}
        </LinkButton>
      )}
    </li>
  );
}

/** Only an operator knows the number of hosts. */
export function FirstSteps({ healthyHosts }: { healthyHosts?: number }) {
  const { cloud } = useSession();
  const templates = useQuery({
    queryKey: ['first-template'],
    queryFn: ({ signal }) => body(master.GET('/cube/template', { params: { query: { status: 'READY', limit: 1 } }, signal })),
  });
  return (
    <>
      {healthyHosts === 0 && (
        <Notice tone="warn">
          No host is healthy, so no sandbox can start. Run <code>paddock doctor</code> on a host to find out why.
        </Notice>
      )}
      <Card title="First steps" flush>
        <Async query={templates}>
          {(list) => {
            const ready = 'data' in list ? list.data[0] : undefined;
            const name = ready ? ready.template_id : 'python';
            return (
              <ol className="first-steps">
                <Step
                  title="Build a template"
                  state={ready ? 'done' : 'next'}
                  action="Build a template"
                  href="/templates/new"
                  command="paddock tpl create-from-image --image python:3.12 --alias python --writable-layer-size 1Gi"
                >
                  A template is an image or a Dockerfile, prepared so that sandboxes start from it quickly.
                </Step>
                <Step
                  title="Create a sandbox"
                  state={ready ? 'next' : 'later'}
                  action="Create a sandbox"
                  href="/sandboxes?create=1"
                  command={`paddock sandbox create ${name}`}
                >
                  Then open its terminal, upload files, or pause it and resume it later.
                </Step>
                {cloud && (
                  <Step
                    title="Run an agent"
                    state="later"
                    action="Start a run"
                    href="/runs/new"
                    command={`paddock run --repo . --agent opencode --model MODEL --template ${name} "Fix the tests"`}
                  >
                    Give a coding agent a repository and a task, follow its work, and read its diff.
                  </Step>
                )}
              </ol>
            );
          }}
        </Async>
      </Card>
    </>
  );
}
