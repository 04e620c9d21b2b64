import { useAction } from '../../../api';
import { Button, type Selection } from '../../../components';
import { formatNumber } from '../../../lib/format';
import type { BulkOperation } from './BulkDialog';
import { matchingIds, type Filter } from './filter';

interface BulkBarProps {
  selection: Selection;
  filter: Filter;
  /** The number of sandboxes that match the filter. */
  total: number;
  onChoose: (operation: BulkOperation) => void;
}

export function BulkBar({ selection: { selected, onChange }, filter, total, onChoose }: BulkBarProps) {
  const selectAll = useAction(() => matchingIds(filter));
  return (
    <div className="bulk-bar" role="group" aria-label="Bulk actions">
      <div className="row">
        <strong role="status">{formatNumber(selected.size)} selected</strong>
        {total > selected.size && (
          <Button small variant="ghost" busy={selectAll.isPending} onClick={() => selectAll.mutate(undefined, { onSuccess: onChange })}>
            Select all {formatNumber(total)} matching
          </Button>
        )}
        <Button small variant="ghost" onClick={() => onChange(new Set())}>
          Clear selection
        </Button>
      </div>
      <div className="row">
        <Button small icon="pause" onClick={() => onChoose('pause')}>
          Pause
        </Button>
        <Button small icon="play" onClick={() => onChoose('resume')}>
          Resume
        </Button>
        <Button small onClick={() => onChoose('timeout')}>
          Set timeout
        </Button>
        <Button small variant="danger" icon="trash" onClick={() => onChoose('delete')}>
          Delete
        </Button>
      </div>
    </div>
  );
}
