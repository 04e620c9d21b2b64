export const ranges = [
  ['1', 'Last hour'],
  ['24', 'Last 24 hours'],
  ['168', 'Last 7 days'],
  ['720', 'Last 30 days'],
] as const;

/** The start of a range that the query string gives in hours, or undefined if it gives none. */
export function startOf(hours: string): string | undefined {
  return ranges.some(([value]) => value === hours) ? new Date(Date.now() - Number(hours) * 3_600_000).toISOString() : undefined;
}
