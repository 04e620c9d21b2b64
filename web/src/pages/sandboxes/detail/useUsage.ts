import { useQuery } from '@tanstack/react-query';
import { body, master, type Master } from '../../../api';

const maxSamples = 300;
// A longer interval means that the tab was hidden, or the sandbox paused.
const maxIntervalSeconds = 15;

export interface Sample {
  /** Unix seconds. */
  time: number;
  /** Absent in a gap. */
  usage?: Master['Usage'];
  /** The CPUs in use since the previous sample. */
  cpus?: number;
}

function withSample(samples: Sample[], usage: Master['Usage']): Sample[] {
  const time = Date.parse(usage.at) / 1000;
  const last = samples.at(-1);
  if (!last?.usage) return [{ time: time - 30 }, { time, usage }]; // one point alone gives the time axis no range
  const interval = time - last.time;
  if (interval < 0.5) return samples;
  const used = usage.cpu_us - last.usage.cpu_us; // negative after a resume
  const added =
    interval > maxIntervalSeconds || used < 0
      ? [{ time: last.time + interval / 2 }, { time, usage }]
      : [{ time, usage, cpus: used / 1e6 / interval }];
  return [...samples, ...added].slice(-maxSamples);
}

/** The server reports only current usage, so the page collects the history while it is open. */
export function useUsage(sandboxId: string, enabled: boolean) {
  return useQuery({
    queryKey: ['usage', sandboxId],
    enabled,
    queryFn: async ({ client, queryKey, signal }): Promise<Sample[]> => {
      const [usage] = (await body(master.GET('/cube/sandbox/metrics', { params: { query: { sandbox_id: sandboxId } }, signal }))).data;
      const samples = client.getQueryData<Sample[]>(queryKey) ?? [];
      return usage ? withSample(samples, usage) : samples;
    },
  });
}

export type UsageQuery = ReturnType<typeof useUsage>;
