/** Splits a field's text at commas and white space. */
export const parseList = (text: string) => text.split(/[\s,]+/).filter(Boolean);

export function parsePorts(text: string): number[] {
  return parseList(text).map((word) => {
    const port = Number(word);
    if (!/^\d+$/.test(word) || port < 1 || port > 65535) throw new Error(`"${word}" is not a port. Ports are numbers from 1 to 65535.`);
    return port;
  });
}

/** Reads one NAME=VALUE on each line. `field` names the field in the error. */
export function parsePairs(text: string, field: string): Record<string, string> {
  const pairs = text.split('\n').flatMap((line, index) => {
    if (line.trim() === '') return [];
    const at = line.indexOf('=');
    const name = line.slice(0, Math.max(at, 0)).trim();
    if (name === '') throw new Error(`${field}, line ${index + 1}: write it as NAME=VALUE.`);
    return [[name, line.slice(at + 1)] as const];
  });
  return Object.fromEntries(pairs);
}
