import type { ReactNode } from 'react';
import { humanize } from '../lib/format';

export type Tone = 'ok' | 'info' | 'warn' | 'bad' | 'neutral';

export function Badge({ tone = 'neutral', children }: { tone?: Tone; children: ReactNode }) {
  return <span className={`badge tone-${tone}`}>{children}</span>;
}

const tones: [RegExp, Tone][] = [
  [/^(running|ready|healthy|active|ok|completed|succeeded)$/, 'ok'],
  [/^(failed|error|lost|damaged|unhealthy|dead|missing|timed_out|revoked)$/, 'bad'],
  [/^(paused|cordoned|draining|stale|degraded|suspect|unknown|expired|partially_ready)$/, 'warn'],
  [/ing$|^(queued|built)$/, 'info'],
];

/** A state as the API names it, in any case. The usual names choose their own color. */
export function StatusBadge({ status, tone }: { status: string; tone?: Tone }) {
  const chosen = tone ?? tones.find(([pattern]) => pattern.test(status.toLowerCase()))?.[1] ?? 'neutral';
  return <span className={`badge status tone-${chosen}`}>{humanize(status)}</span>;
}
