/** The error object that both APIs return. */
export interface Fault {
  code: string;
  message: string;
  cause?: string;
  remedy?: string;
}

/** A failed request. The status is 0 if there was no response. */
export class ApiError extends Error {
  readonly status: number;
  readonly fault: Fault;
  /** The whole response body, for the errors that carry more than a fault. */
  readonly body: unknown;

  constructor(status: number, fault: Fault, body?: unknown) {
    super(fault.message);
    this.status = status;
    this.fault = fault;
    this.body = body;
  }
}

export const unreachable: Fault = {
  code: 'unreachable',
  message: 'The server did not respond',
  cause: 'The master is stopped or restarting, or the network is down.',
  remedy: 'The console reconnects by itself. If you were making a change, check whether it took effect before you repeat it.',
};

export function isFault(value: unknown): value is Fault {
  return typeof value === 'object' && value !== null && 'code' in value && typeof value.code === 'string' && 'message' in value;
}

/** Describes anything that was thrown. */
export function faultOf(error: unknown): Fault {
  if (error instanceof ApiError) return error.fault;
  if (isFault(error)) return error;
  return { code: '', message: error instanceof Error ? error.message : String(error) };
}

export function hasStatus(error: unknown, ...statuses: number[]): boolean {
  return error instanceof ApiError && statuses.includes(error.status);
}

export async function errorOf(response: Response): Promise<ApiError> {
  const { status } = response;
  const body: unknown = await response.json().catch(() => undefined);
  if (typeof body === 'object' && body !== null && 'error' in body && isFault(body.error)) return new ApiError(status, body.error, body);
  // Paddock's own errors have a fault, so these come from a proxy in front of the master.
  if (status >= 502 && status <= 504) return new ApiError(0, unreachable);
  return new ApiError(status, { code: `http_${status}`, message: `The server responded with status ${status}`, remedy: "Check the master's log." });
}
