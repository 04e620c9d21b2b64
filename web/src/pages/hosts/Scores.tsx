import type { Master } from '../../api';
import { Badge, Card } from '../../components';
import { formatNumber, plural } from '../../lib/format';
import { HostLink } from './parts';
import { scoreTitle } from './plugins';

type Part = Master['ScorePart'];

export interface Scoring {
  decision: Master['Decision'];
  parts?: Part[];
  runner_up_parts?: Part[];
  /** The best hosts, which only a dry run has. */
  hosts?: Master['ScoredHost'][];
}

const maxRanked = 8;
const points = (score: number) => score.toFixed(1);
const color = (index: number) => `part-${index % 6}`;

/** The part that gave the chosen host its largest lead. */
export function decisivePart({ parts = [], runner_up_parts: others = [] }: Scoring): Part | undefined {
  const lead = (part: Part) => part.weight * (part.score - (others.find(({ plugin }) => plugin === part.plugin)?.score ?? part.score));
  return parts.filter((part) => lead(part) > 0).sort((a, b) => lead(b) - lead(a))[0];
}

export function Scores(scoring: Scoring) {
  const { decision, parts = [], runner_up_parts: others = [], hosts = [] } = scoring;
  const { host_id: chosen = '', runner_up: second } = decision;
  const ranking = [
    { id: chosen, score: decision.score, parts },
    ...(second ? [{ id: second, score: decision.runner_up_score ?? 0, parts: others }] : []),
    ...hosts.filter(({ host_id }) => host_id !== chosen && host_id !== second).map(({ host_id, score }) => ({ id: host_id, score, parts: [] })),
  ].slice(0, maxRanked);
  const decisive = decisivePart(scoring);
  return (
    <Card title="Scores">
      <ol className="funnel" aria-label="The best hosts">
        {ranking.map((host) => (
          <li key={host.id}>
            <span className="row">
              <HostLink id={host.id} />
              {host.id === chosen && <Badge tone="ok">Chosen</Badge>}
              {host.id === second && <Badge>Runner-up</Badge>}
            </span>
            <span className="funnel-count">{points(host.score)}</span>
            <div className="score-bar" aria-hidden="true">
              {host.parts.length === 0 && <i style={{ width: `${host.score}%` }} />}
              {host.parts.map(({ plugin, score, weight }, i) => (
                <i key={plugin} className={color(i)} title={scoreTitle(plugin)} style={{ width: `${score * weight}%` }} />
              ))}
            </div>
          </li>
        ))}
      </ol>
      {decision.fit > ranking.length && <p className="muted small">{plural(decision.fit - ranking.length, 'more host')} fit.</p>}
      {parts.length > 0 && (
        <table className="score-parts" aria-label="Parts of the scores">
          <thead>
            <tr>
              <th scope="col">Score, 0 to 100</th>
              <th scope="col">Weight</th>
              <th scope="col">Chosen</th>
              {second && <th scope="col">Runner-up</th>}
            </tr>
          </thead>
          <tbody>
            {parts.map((part, i) => (
              <tr key={part.plugin} className={part === decisive ? 'decisive' : undefined}>
                <th scope="row" title={part.plugin}>
                  <i className={color(i)} />
                  {scoreTitle(part.plugin)}
                </th>
                <td>{formatNumber(100 * part.weight)}%</td>
                <td>{points(part.score)}</td>
                {second && <td>{points(others[i]?.score ?? 0)}</td>}
              </tr>
            ))}
          </tbody>
        </table>
      )}
    </Card>
  );
}
