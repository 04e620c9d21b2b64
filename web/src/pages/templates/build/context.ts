import { ApiError, apiFetch, body, master } from '../../../api';
import { formatBytes } from '../../../lib/format';
import { dockerignore } from './dockerignore';
import { tar, type ContextFile } from './tar';

export interface Context {
  name: string;
  files: ContextFile[];
  ignored: number;
  /** The text of the directory's own Dockerfile, if it has one. */
  dockerfile?: string;
}

// Browsers hash only whole buffers.
const maxHashedBytes = 256 * 1024 * 1024;

/** Reads the directory that a file input chose, without what its .dockerignore excludes. */
export async function readContext(chosen: File[]): Promise<Context> {
  const all = new Map(chosen.map((file) => [file.webkitRelativePath.replace(/^[^/]*\//, ''), file]));
  const dockerfileName = all.has('Dockerfile') ? 'Dockerfile' : 'Containerfile';
  const isIgnored = dockerignore((await (all.get(`${dockerfileName}.dockerignore`) ?? all.get('.dockerignore'))?.text()) ?? '');
  const files = [...all].filter(([path]) => !isIgnored(path)).map(([path, content]) => ({ path, content }));
  files.sort((a, b) => (a.path < b.path ? -1 : 1));
  return {
    name: chosen[0]?.webkitRelativePath.split('/')[0] ?? '',
    files,
    ignored: all.size - files.length,
    dockerfile: await all.get(dockerfileName)?.text(),
  };
}

const hex = (bytes: Uint8Array) => Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('');

/** Under its digest, a context that is uploaded again takes no more quota. Plain HTTP has no digest API. */
async function nameOf(archive: Blob): Promise<string> {
  if (!isSecureContext || archive.size > maxHashedBytes) return `console-${hex(crypto.getRandomValues(new Uint8Array(16)))}`;
  return `sha256:${hex(new Uint8Array(await crypto.subtle.digest('SHA-256', await archive.arrayBuffer())))}`;
}

async function checkReadable({ path, content }: ContextFile) {
  try {
    await content.slice(0, 1).arrayBuffer();
  } catch {
    throw new Error(`${path} has changed or is unreadable. Choose the directory again.`);
  }
}

/** Uploads a build context, and returns its reference. */
export async function uploadContext({ files }: Context): Promise<string> {
  const archive = tar(files);
  // A browser reports a rejected or unreadable body only as a network error, so both are checked first.
  const { limits } = await body(master.GET('/cube/uploads'));
  if (archive.size > limits.max_bytes) {
    const message = `The directory has ${formatBytes(archive.size)}, and the limit is ${formatBytes(limits.max_bytes)}`;
    throw new ApiError(413, { code: 'upload_too_large', message, remedy: 'exclude files with .dockerignore' });
  }
  for (const file of files) await checkReadable(file);
  const ref = await nameOf(archive);
  await apiFetch(`/master/cube/uploads/${ref}`, { method: 'PUT', headers: { 'Content-Type': 'application/octet-stream' }, body: archive });
  return ref;
}
