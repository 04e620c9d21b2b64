import { useMemo, useState } from 'react';
import { Badge, Icon, type IconName } from '../../components';
import { reveal, withoutColors } from '../../lib/reveal';
import { Code, Revealed } from './code/Code';
import { languageOf } from './code/colors';
import { Patch } from './code/Patch';
import { Counts } from './Counts';
import type { Edit } from './edits';
import { isFinished, type Item } from './transcript';

type Call = Item & { type: 'tool' };

const looks = new Map<string, [IconName, string?]>([
  ['execute', ['terminal']],
  ['read', ['eye', 'Read']],
  ['search', ['search', 'Search']],
  ['fetch', ['download', 'Fetch']],
  ['edit', ['edit', 'Edit']],
  ['move', ['edit', 'Move']],
  ['delete', ['trash', 'Delete']],
]);

/** An edit of at most this many lines starts open. */
const maxOpenLines = 12;

function FileEdit({ edit, named }: { edit: Edit; named: boolean }) {
  const patch = useMemo(() => reveal(edit.patch), [edit.patch]);
  return (
    <div className="tool-edit">
      {named && (
        <code className="muted">
          <Revealed text={edit.path} />
        </code>
      )}
      {patch ? (
        <Patch patch={patch} path={edit.path} view="unified" numbered={edit.numbered} />
      ) : (
        edit.insertions + edit.deletions > 0 && <p className="muted small">This edit is too large to show here.</p>
      )}
    </div>
  );
}

function Details({ call: { edits, output, kind, path, status } }: { call: Call }) {
  const failed = status === 'failed';
  return (
    <>
      {edits.map((edit, i) => (
        <FileEdit key={i} edit={edit} named={edits.length > 1} />
      ))}
      {(edits.length === 0 || failed) && (
        <Code text={withoutColors(output) || 'No output was recorded.'} language={kind === 'read' && output && !failed ? languageOf(path) : ''} />
      )}
    </>
  );
}

/** A tool call. `live`: the run has not ended. */
export function ToolCall({ call, live }: { call: Call; live: boolean }) {
  const { kind, status, edits, output } = call;
  const [icon = 'play', verb] = looks.get(kind) ?? [];
  const sum = (count: 'insertions' | 'deletions') => edits.reduce((total, edit) => total + edit[count], 0);
  const smallEdit = edits.length > 0 && sum('insertions') + sum('deletions') <= maxOpenLines;
  const [toggled, setToggled] = useState<boolean>();
  const open = toggled ?? (smallEdit || (output !== '' && (status === 'failed' || (kind === 'execute' && output.length < 400))));
  return (
    <details
      className={icon === 'edit' || icon === 'trash' ? 'tool edits' : 'tool'}
      open={open}
      onToggle={({ currentTarget }) => currentTarget.open !== open && setToggled(currentTarget.open)}
    >
      <summary>
        <Icon name={icon} />
        {verb && <span className="tool-verb">{verb}</span>}
        <code className="grow truncate">
          <Revealed text={call.text} />
        </code>
        {edits.length > 0 && status !== 'failed' && <Counts insertions={sum('insertions')} deletions={sum('deletions')} />}
        {status === 'failed' && <Badge tone="bad">{call.exit ? `Failed: exit ${call.exit}` : 'Failed'}</Badge>}
        {status === 'completed' && (
          <span className="tool-done" role="img" aria-label="Done">
            <Icon name="check" />
          </span>
        )}
        {!isFinished(status) && (live ? <span className="spinner" role="img" aria-label="Running" /> : <Badge>Unfinished</Badge>)}
      </summary>
      {open && <Details call={call} />}
    </details>
  );
}
