const short = new Intl.NumberFormat('en', { maximumFractionDigits: 1 });
const precise = new Intl.NumberFormat('en', { maximumFractionDigits: 3 });

export const formatNumber = (value: number) => short.format(value);

/** 1536 is "1.5 KiB". */
export function formatBytes(bytes: number): string {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'];
  const power = Math.min(Math.floor(Math.log2(Math.max(Math.abs(bytes), 1)) / 10), units.length - 1);
  return `${short.format(bytes / 1024 ** power)} ${units[power]}`;
}

/** 1500 is "1.5 vCPU". */
export const formatCpu = (milliCpu: number) => `${precise.format(milliCpu / 1000)} vCPU`;

/** What follows the other sizes of a sandbox: 2 is " · 2 GPUs", and 0 is empty. */
export const andGpus = (count = 0, separator = ' · ') => (count > 0 ? separator + plural(count, 'GPU', 'GPUs') : '');

/** 90000 is "1m 30s". */
export function formatDuration(ms: number): string {
  if (ms < 999.5) return `${Math.round(ms)} ms`;
  if (ms < 59_950) return `${short.format(ms / 1000)} s`;
  const seconds = Math.round(ms / 1000);
  const pair = (large: number, unit: string, small: number, smallUnit: string) =>
    `${Math.floor(large)}${unit}${small >= 1 ? ` ${Math.floor(small)}${smallUnit}` : ''}`;
  if (seconds < 3600) return pair(seconds / 60, 'm', seconds % 60, 's');
  if (seconds < 86400) return pair(seconds / 3600, 'h', (seconds % 3600) / 60, 'm');
  return pair(seconds / 86400, 'd', (seconds % 86400) / 3600, 'h');
}

/** An offset from now in milliseconds, as "5m ago" or "in 2h". */
export function formatRelative(offset: number): string {
  const seconds = Math.round(Math.abs(offset) / 1000);
  if (seconds < 2) return 'just now';
  const [size, unit] = seconds < 60 ? [1, 's'] : seconds < 3600 ? [60, 'm'] : seconds < 86400 ? [3600, 'h'] : [86400, 'd'];
  const amount = `${Math.floor(seconds / size)}${unit}`;
  return offset < 0 ? `${amount} ago` : `in ${amount}`;
}

/** "1 host", "2 hosts". */
export const plural = (count: number, noun: string, nouns = `${noun}s`) => `${formatNumber(count)} ${count === 1 ? noun : nouns}`;

/** "BUILDING_EXT4" is "Building ext4". */
export function humanize(name: string): string {
  return capitalize(name.replaceAll('_', ' ').toLowerCase());
}

export const capitalize = (text: string) => text.charAt(0).toUpperCase() + text.slice(1);
