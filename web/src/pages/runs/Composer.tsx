import { useState } from 'react';
import { useLocation } from 'wouter';
import { cloud, useAction } from '../../api';
import { Button, ErrorBox, TextArea } from '../../components';
import { isOpen, isSettled, once, startRun, useRunPath, type Run } from './api';

/** Sends a follow-up to an open run, or continues a finished one in a new run. */
export function Composer({ run, onSent }: { run: Run; onSent: () => void }) {
  const path = useRunPath(run.id);
  const [, navigate] = useLocation();
  const [text, setText] = useState('');
  const resumes = isSettled(run) && run.delivery.revision !== undefined;
  const send = useAction(
    async (message: string) => {
      if (resumes) return navigate(`/runs/${(await startRun(path.tenant, { resume: run.id, prompt: message, keepOpen: true })).id}`);
      const body = { content: [{ type: 'text', text: message }] };
      await once([path, body], (header) => cloud.POST('/api/v1/tenants/{tenant}/runs/{run}/thread/messages', { params: { path, header }, body }));
      setText((current) => (current === message ? '' : current));
      onSent();
    },
    { inline: true },
  );
  if (isSettled(run) && !resumes) return null;

  const resumeNote = `The new run gets the files and the conversation${run.publish && !run.publish.disabled ? ', and publishes its work' : ''}.`;
  const ready = text.trim() !== '' && (resumes || isOpen(run));
  const submit = () => ready && !send.isPending && send.mutate(text);
  return (
    <div className="composer stack tight">
      {send.error && <ErrorBox error={send.error} />}
      <TextArea
        label="Follow-up"
        hideLabel
        rows={2}
        spellCheck
        placeholder={resumes ? 'Continue from this work…' : 'Send the agent a follow-up…'}
        value={text}
        onChange={setText}
        onKeyDown={(event) => event.key === 'Enter' && (event.ctrlKey || event.metaKey) && submit()}
      />
      <div className="row between">
        <span className="grow muted small">{resumes ? resumeNote : 'Ctrl+Enter sends.'}</span>
        <Button small variant="primary" disabled={!ready} busy={send.isPending} onClick={submit}>
          {resumes ? 'Continue in a new run' : 'Send'}
        </Button>
      </div>
    </div>
  );
}
