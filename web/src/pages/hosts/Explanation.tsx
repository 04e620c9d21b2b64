import type { ReactNode } from 'react';
import type { Master } from '../../api';
import { Card, Facts, Icon, Id, Notice } from '../../components';
import { andGpus, capitalize, formatBytes, formatCpu, plural } from '../../lib/format';
import { Funnel } from './Funnel';
import { HostLink } from './parts';
import { filterRemedy, filterTitle, scoreTitle } from './plugins';
import { decisivePart, Scores, type Scoring } from './Scores';

type Decision = Master['Decision'];

function whyChosen(scoring: Scoring): string {
  const { fit, considered, score, runner_up, runner_up_score = 0 } = scoring.decision;
  if (!runner_up)
    return considered === 1
      ? 'It is the only host, and it passed every filter.'
      : `It is the only one of ${considered} hosts that passed every filter.`;
  const fitting = `${fit} of ${plural(considered, 'host')} passed every filter.`;
  if (score === runner_up_score) return `${fitting} It tied with ${runner_up}, and the seed broke the tie.`;
  if (score < runner_up_score) return `${fitting} The profile draws among the best hosts, so it won although ${runner_up} scored higher.`;
  const part = decisivePart(scoring);
  const lead = score - runner_up_score;
  return `${fitting} It leads ${runner_up} by ${lead < 0.1 ? 'less than 0.1' : lead.toFixed(1)} points${part ? `, mostly for “${scoreTitle(part.plugin)}”` : ''}.`;
}

/** The filter to look at first: the last one if hosts lack only capacity, and else the one that dropped the most. */
const culprit = ({ code, dropped }: Decision) => (code === 'no_capacity' ? dropped.at(-1) : dropped.toSorted((a, b) => b.hosts - a.hosts)[0]);

function Verdict({ placed, title, children }: { placed: boolean; title: ReactNode; children: ReactNode }) {
  return (
    <div className={`notice verdict tone-${placed ? 'ok' : 'bad'}`}>
      <Icon name={placed ? 'check' : 'alert'} />
      <div>
        <h2>{title}</h2>
        <p>{children}</p>
      </div>
    </div>
  );
}

function Remedy({ decision }: { decision: Decision }) {
  const { nearest, request, considered } = decision;
  const filter = culprit(decision);
  const amounts = [
    ['CPU', 'milli_cpu', formatCpu],
    ['Memory', 'mem_bytes', formatBytes],
    ['Disk', 'disk_bytes', formatBytes],
    ['GPUs', 'gpus', String],
    ['Slots', 'slots', String],
  ] as const;
  return (
    <Card title="What would make it fit">
      {nearest && (
        <>
          <p>
            <HostLink id={nearest.host_id} /> comes nearest.
          </p>
          <ol className="funnel" aria-label="The request on the nearest host">
            {amounts.map(([label, name, format]) => {
              const [asked, short] = [request.resources[name] ?? 0, nearest.short[name] ?? 0];
              if (asked === 0 || (name === 'slots' && short === 0)) return null;
              return (
                <li key={name}>
                  <span>
                    {label} <span className="muted">{format(asked)} requested</span>
                  </span>
                  {short > 0 ? <span className="funnel-drop">{format(short)} short</span> : <span className="muted">Fits</span>}
                  <div className="funnel-bar" aria-hidden="true">
                    {short < asked && <i className="left" style={{ flexGrow: asked - short }} />}
                    {short > 0 && <i className="dropped" style={{ flexGrow: short }} />}
                  </div>
                </li>
              );
            })}
          </ol>
        </>
      )}
      <p>{considered === 0 ? 'Add a host.' : ((filter && filterRemedy(filter.plugin)) ?? 'Change the request, or add a host that meets it.')}</p>
    </Card>
  );
}

const term = (list: Master['Requirement'][]) =>
  list.map(({ key, operator, values = [] }) => `${key} ${operator} ${values.join('|')}`.trim()).join(' and ');

function Request({ decision: { request, profile, clipped } }: { decision: Decision }) {
  const { resources, affinity, template_id } = request;
  return (
    <Card title="Request">
      <Facts
        items={[
          [
            'Size',
            `${formatCpu(resources.milli_cpu)} · ${formatBytes(resources.mem_bytes)} memory · ${formatBytes(resources.disk_bytes)} disk${andGpus(resources.gpus)}`,
          ],
          ['Template', template_id && <Id id={template_id} href={`/templates/${template_id}`} />],
          ['Instance type', request.instance_type],
          ['Driver', request.driver],
          ['Only on', request.direct_host ?? request.distribution_scope?.join(', ')],
          ['Not again on', request.excluded?.join(', ')],
          ['Requires', affinity?.terms?.map(term).join('; or ')],
          ['Prefers', affinity?.preferred?.map((preferred) => `${term(preferred.term)} (weight ${preferred.weight})`).join('; ')],
          ['Spreads over', affinity?.spread?.map(({ key, max_skew }) => `${key}, with a skew of at most ${max_skew}`).join('; ')],
          ['Scheduler', `Profile ${profile}, seed ${request.seed}`],
          ['Not recorded', clipped?.join(', ')],
        ]}
      />
    </Card>
  );
}

/** A scheduling decision as a picture. Only a dry run has `out`, the dropped hosts. */
export function Explanation({ out, ...scoring }: Scoring & { out?: Master['DroppedHost'][] }) {
  const { decision } = scoring;
  const { host_id, code, reason = '', relaxed, after, considered } = decision;
  const filter = culprit(decision);
  const [here, full, none] = out
    ? ['It would run on', 'No host has enough capacity', 'No host is eligible']
    : ['Placed on', 'No host had enough capacity', 'No host was eligible'];
  return (
    <>
      {after && <Notice tone="warn">The previous attempt failed: {after}</Notice>}
      {host_id ? (
        <Verdict placed title={`${here} ${host_id}`}>
          {whyChosen(scoring)}
        </Verdict>
      ) : (
        <Verdict placed={false} title={code === 'no_capacity' ? full : none}>
          {filter
            ? `${filter.hosts} of ${plural(considered, 'host')} failed the filter “${filterTitle(filter.plugin)}”${filter.hosts < considered ? ', and the rest failed others' : ''}.`
            : capitalize(reason)}{' '}
          <code>{code}</code>
        </Verdict>
      )}
      {relaxed && <Notice tone="warn">No host passed at first, so the scheduler skipped these filters: {relaxed.join(', ')}.</Notice>}
      {decision.blind && (
        <Notice tone="warn">
          Too many hosts stopped reporting at once, so the scheduler used their last known state. Check the network and the database.
        </Notice>
      )}
      <div className="columns">
        <Funnel decision={decision} out={out} />
        {host_id ? <Scores {...scoring} /> : <Remedy decision={decision} />}
      </div>
      <Request decision={decision} />
    </>
  );
}
