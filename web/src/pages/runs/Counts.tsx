import { formatNumber } from '../../lib/format';

export function Counts({ insertions, deletions }: { insertions: number; deletions: number }) {
  return (
    <span className="counts">
      <span>+{formatNumber(insertions)}</span> <span>−{formatNumber(deletions)}</span>
    </span>
  );
}
