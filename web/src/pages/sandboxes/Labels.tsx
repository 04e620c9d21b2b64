import { Badge } from '../../components';

/** A sandbox's labels. With `limit`, they fit one line of a table. */
export function Labels({ labels = {}, limit }: { labels?: Record<string, string>; limit?: number }) {
  const all = Object.entries(labels).map(([key, value]) => `${key}=${value}`);
  const shown = all.slice(0, limit);
  return (
    <span className={limit ? 'labels short' : 'labels'}>
      {shown.map((label) => (
        <Badge key={label}>
          <bdi title={limit ? label : undefined}>{label}</bdi>
        </Badge>
      ))}
      {all.length > shown.length && <span className="muted small">+{all.length - shown.length}</span>}
    </span>
  );
}
