// Records are Agent Client Protocol updates that an agent wrote, so any field may have any type.
export type Fields = Record<string, unknown>;

export const fields = (value: unknown) => (typeof value === 'object' && value !== null ? value : {}) as Fields;
export const list = (value: unknown) => (Array.isArray(value) ? (value as unknown[]) : []);
export const text = (value: unknown) => (typeof value === 'string' ? value : '');

/** The most text that one item of a thread keeps. */
export const maxText = 32_000;
export const clip = (value: string) => (value.length > maxText ? `${value.slice(0, maxText)}\n… (the run's history has the rest)` : value);

/** Shortens the paths in the run's checkout. */
export const relative = (value: string) => value.replaceAll(/(?<!\S)\/workspace\/repo\//g, '');
