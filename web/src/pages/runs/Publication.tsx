import { useState, type ReactNode } from 'react';
import { ApiError, body, cloud, queryClient, useAction, useSession, type Cloud } from '../../api';
import { Badge, Button, confirmAction, ErrorBox, Icon, TextField } from '../../components';
import { capitalize } from '../../lib/format';
import { reveal } from '../../lib/reveal';
import { isSettled, isUpload, newKey, runKey, useRunPath, webUrl, type Run } from './api';

type Choices = Partial<Cloud['PublishRequest']>;

/** A run's pull request in a few words, with a link once it exists. */
export function PullRequest({ run }: { run: Run }) {
  const { state, url, number } = run.publication ?? {};
  if (state === 'failed') return <Badge tone="bad">Not published</Badge>;
  if (state === 'pending') return isSettled(run) && <Badge tone="info">Publishing</Badge>;
  if (state !== 'published') return null;
  const href = webUrl(url);
  const name = `Pull request #${number}`;
  return href ? (
    <a className="nowrap" href={href} title={href} target="_blank" rel="noopener noreferrer">
      {name} <Icon name="external" />
    </a>
  ) : (
    <span className="nowrap">{name}</span>
  );
}

/** What a reviewer may have overlooked, if anything. */
function doubtOf({ status, checkResult }: Run): string | undefined {
  if (status !== 'completed') return 'The run did not complete, so its work may be unfinished.';
  return checkResult && checkResult.state !== 'passed' ? 'The run’s check did not pass.' : undefined;
}

function usePublish(run: Run) {
  const path = useRunPath(run.id);
  return useAction(
    (choices: Choices) =>
      body(
        cloud.POST('/api/v1/tenants/{tenant}/runs/{run}/publish', {
          params: { path, header: newKey() },
          body: { allowCiChanges: false, newBranch: false, credential: '', ...choices },
        }),
      ),
    { inline: true, onSuccess: (result) => queryClient.setQueryData(runKey(path), result) },
  );
}

/** The next step of a run that is not published: the first attempt, or what its failure needs. */
function NextStep({ run, publish }: { run: Run; publish: ReturnType<typeof usePublish> }) {
  const error = run.publication?.error;
  const [branch, setBranch] = useState('');
  const button = (label: string, choices: Choices, question?: Parameters<typeof confirmAction>[0]) => {
    const ask = async () => (!question || (await confirmAction(question))) && publish.mutate({ ...choices, branch: branch.trim() || undefined });
    return (
      <Button small variant={error ? undefined : 'primary'} icon="upload" busy={publish.isPending} onClick={() => void ask()}>
        {label}
      </Button>
    );
  };
  const withBranch = (next: ReactNode) => (
    <>
      <TextField label="Branch to push" hideLabel placeholder="Branch name (optional)" value={branch} onChange={setBranch} />
      {next}
    </>
  );
  if (publish.error instanceof ApiError && publish.error.fault.code === 'confidential_source') {
    return withBranch(
      button(
        'Publish anyway',
        { allowConfidential: true },
        {
          title: 'Publish work on a confidential issue?',
          action: 'Publish',
          body: 'Everyone who can read the repository will see the issue’s title, the agent’s summary and the commits.',
        },
      ),
    );
  }
  switch (error?.code) {
    case 'ci_change_not_allowed':
      return button(
        'Allow CI changes',
        { allowCiChanges: true },
        {
          title: 'Publish changes to CI configuration?',
          action: 'Publish with CI changes',
          body: (
            <div className="stack tight">
              <p>
                The Git server may run them as soon as they are pushed, with the repository’s secrets. Read them first. This page shows the diff that
                the sandbox reported; <code>paddock run diff</code> shows what will be pushed.
              </p>
              <p className="muted wrap">{capitalize(reveal(error.message))}</p>
            </div>
          ),
        },
      );
    case 'branch_diverged':
    case 'pull_request_closed':
      return withBranch(
        <>
          {button('Try again', {})}
          {button('Open another pull request', { newBranch: true })}
        </>,
      );
    case 'nothing_to_publish':
    case 'revision_not_publishable':
      return null;
    default: {
      const doubt = doubtOf(run);
      return withBranch(
        button(
          run.publication ? 'Try again' : 'Publish',
          {},
          doubt ? { title: 'Publish this run?', body: doubt, action: 'Publish', danger: false } : undefined,
        ),
      );
    }
  }
}

/** The state of a run's pull request, and the button that opens one. An uploaded repository has nowhere to push to. */
export function Publication({ run }: { run: Run }) {
  const { canWrite } = useSession();
  const publish = usePublish(run);
  const { publication } = run;
  const { state, branch = '', url } = publication ?? {};
  const possible = canWrite && isSettled(run) && run.delivery.revision?.bundle !== undefined && !isUpload(run);
  if (!publication && !possible) return null;
  const error = state === undefined || state === 'failed' ? (publish.error ?? publication?.error) : undefined;
  const href = webUrl(url);
  return (
    <section className="card outcome" aria-label="Pull request">
      <div className="row">
        <Icon name="run" />
        <PullRequest run={run} />
        <span className="grow muted wrap">
          {!publication && 'Push this work and open a draft pull request.'}
          {state === 'pending' && !isSettled(run) && 'A draft pull request opens when the run completes, from '}
          {publication && <code>{reveal(branch)}</code>}
          {href && ` on ${new URL(href).host}`}
        </span>
        {possible && (!publication || state === 'failed') && <NextStep run={run} publish={publish} />}
      </div>
      {publication?.waiting && <p className="muted small wrap">Will be tried again: {reveal(publication.waiting.message)}</p>}
      {error && <ErrorBox error={error} />}
    </section>
  );
}
