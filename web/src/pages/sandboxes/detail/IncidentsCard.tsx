import { useQuery } from '@tanstack/react-query';
import { body, master } from '../../../api';
import { Badge, Card, RelativeTime } from '../../../components';

/** Shows what Paddock or its surroundings did to a sandbox. Most sandboxes have no incident, and get no card. */
export function IncidentsCard({ id }: { id: string }) {
  const { data } = useQuery({
    queryKey: ['incidents', id],
    queryFn: ({ signal }) => body(master.GET('/cube/sandbox/incidents', { params: { query: { sandbox_id: id } }, signal })),
  });
  if (!data || (data.incidents.length === 0 && !data.incomplete)) return null;
  return (
    <Card title="Incidents">
      <ul>
        {data.incidents.map(({ kind, subject, detail, count, last_at: at }) => (
          <li key={[kind, subject, detail].join('\n')}>
            <Badge tone="warn">{kind}</Badge> {subject && <code>{subject}</code>} {detail}{' '}
            <span className="muted">
              {count > 1 && `${count} times, last `}
              <RelativeTime at={at} />
            </span>
          </li>
        ))}
      </ul>
      {data.incomplete && <p className="muted">Some incidents may be missing, because {data.incomplete}.</p>}
    </Card>
  );
}
