import { memo, useMemo, useState } from 'react';
import type { ViewType } from 'react-diff-view';
import { Badge, Icon } from '../../components';
import { reveal } from '../../lib/reveal';
import { visibleName } from '../sandboxes/files/files';
import type { FileDiff } from './api';
import { Patch } from './code/Patch';
import { Counts } from './Counts';

const modes: Record<string, string> = { '100644': 'Not executable', '100755': 'Executable', '120000': 'Link', '160000': 'Submodule' };

export const FilePatch = memo(function FilePatch({ file, view, startsOpen }: { file: FileDiff; view: ViewType; startsOpen: boolean }) {
  const [open, setOpen] = useState(startsOpen);
  const { path, patch: raw = '', binary } = file;
  const patch = useMemo(() => reveal(raw), [raw]);
  const [added, deleted] = [/\nnew file mode/.test(patch), /\ndeleted file mode/.test(patch)];
  const mode = modes[/\nnew (?:mode|file mode(?! 100644)) (\d+)/.exec(patch)?.[1] ?? ''];
  const note = binary
    ? 'A binary file.'
    : patch === ''
      ? 'This patch is too large to show, or was not recorded. “paddock run diff” prints it.'
      : !patch.includes('\n@@') && 'No lines changed.';
  return (
    <details className="file" open={open} onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>
        <Icon name="right" />
        <code className="grow">{visibleName(reveal(path))}</code>
        {(patch !== raw || reveal(path) !== path) && <Badge tone="warn">Hidden characters</Badge>}
        {mode && <Badge tone="warn">{mode}</Badge>}
        {added !== deleted && <Badge tone={added ? 'ok' : 'bad'}>{added ? 'Added' : 'Deleted'}</Badge>}
        {!binary && <Counts insertions={file.insertions} deletions={file.deletions} />}
      </summary>
      {open && (note ? <p className="file-note muted">{note}</p> : <Patch patch={patch} path={path} view={added === deleted ? view : 'unified'} />)}
    </details>
  );
});
