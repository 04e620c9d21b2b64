export { body, cloud, master, type Cloud, type Master } from './client';
export { ApiError, faultOf, hasStatus, type Fault } from './errors';
export { apiFetch, apiUrl } from './http';
export { queryClient, useAction } from './query';
export { useSession, type Session } from './session';
