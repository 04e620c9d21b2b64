import type { Master } from '../../api';
import { Card } from '../../components';
import { formatNumber, plural } from '../../lib/format';
import { HostLink } from './parts';
import { filterTitle } from './plugins';

/** Up to this many hosts, each is one cell. */
const maxCells = 40;
const maxReasons = 4;

function Bar({ all, left, dropped }: { all: number; left: number; dropped: number }) {
  const parts = [
    ['left', left],
    ['dropped', dropped],
    ['gone', all - left - dropped],
  ] as const;
  return (
    <div className="funnel-bar" aria-hidden="true">
      {parts.flatMap(([kind, hosts]) =>
        all <= maxCells
          ? Array.from({ length: hosts }, (_, i) => <i key={`${kind}${i}`} className={kind} />)
          : hosts > 0
            ? [<i key={kind} className={kind} style={{ flexGrow: hosts }} />]
            : [],
      )}
    </div>
  );
}

/** How many hosts each filter dropped, and for a dry run, which ones and why. */
export function Funnel({ decision: { considered, dropped, fit }, out = [] }: { decision: Master['Decision']; out?: Master['DroppedHost'][] }) {
  let left = considered;
  return (
    <Card title="Filters">
      <ol className="funnel" aria-label="Hosts left after each filter">
        <li>
          <b>Registered hosts</b>
          <span className="funnel-count">{formatNumber(considered)}</span>
          <Bar all={considered} left={considered} dropped={0} />
        </li>
        {dropped.map(({ plugin, hosts }) => {
          left -= hosts;
          const reasons = out.filter((host) => host.plugin === plugin).slice(0, maxReasons);
          return (
            <li key={plugin}>
              <span>
                {filterTitle(plugin)} <code className="muted">{plugin}</code>
              </span>
              <span className="funnel-count">
                <span className="funnel-drop">−{formatNumber(hosts)}</span> {formatNumber(left)}
                <span className="visually-hidden"> left</span>
              </span>
              <Bar all={considered} left={left} dropped={hosts} />
              {reasons.length > 0 && (
                <ul className="funnel-reasons small">
                  {reasons.map(({ host_id, reason }) => (
                    <li key={host_id}>
                      <HostLink id={host_id} /> {reason}
                    </li>
                  ))}
                  {hosts > reasons.length && <li className="muted">and {plural(hosts - reasons.length, 'more host')}</li>}
                </ul>
              )}
            </li>
          );
        })}
        <li>
          <b>{dropped.length > 0 ? 'Passed every filter' : 'No filter dropped a host'}</b>
          <span className="funnel-count">{formatNumber(fit)}</span>
          <Bar all={considered} left={fit} dropped={0} />
        </li>
      </ol>
      {dropped.length > 0 && <p className="muted small">A host counts under the first filter that dropped it, and may fail later ones too.</p>}
    </Card>
  );
}
