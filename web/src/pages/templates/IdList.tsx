import { Id } from '../../components';
import { formatNumber } from '../../lib/format';

const shown = 5;

/** The first few of a list of IDs. */
export function IdList({ ids, href }: { ids: string[]; href?: (id: string) => string | undefined }) {
  return (
    <span className="row">
      {ids.slice(0, shown).map((id) => (
        <Id key={id} id={id} href={href?.(id)} />
      ))}
      {ids.length > shown && <span className="muted">and {formatNumber(ids.length - shown)} more</span>}
    </span>
  );
}
