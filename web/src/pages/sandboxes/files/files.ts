import { apiFetch, apiUrl, body, master, type Master } from '../../../api';

export type Entry = Master['DirectoryEntry'];

const filesPath = '/master/cube/sandbox/files';
export const previewBytes = 256 * 1024;

export const joinPath = (directory: string, name: string) => `${directory.replace(/\/+$/, '')}/${name}`;

export function listDirectory(sandboxId: string, path: string, page: { limit: number; cursor?: string }, signal?: AbortSignal) {
  return body(master.GET('/cube/sandbox/directory', { params: { query: { sandbox_id: sandboxId, path, ...page } }, signal }));
}

/** The files whose names the directory already has, on any of its pages. */
export async function existing(sandboxId: string, directory: string, files: File[]): Promise<File[]> {
  const names = new Set<string>();
  let cursor: string | undefined;
  do {
    const page = await listDirectory(sandboxId, directory, { limit: 1000, cursor });
    for (const entry of page.data) names.add(entry.name);
    cursor = page.next;
  } while (cursor);
  return files.filter((file) => names.has(file.name));
}

export function upload(sandboxId: string, path: string, file: File) {
  return apiFetch(filesPath, {
    method: 'PUT',
    params: { sandbox_id: sandboxId, path },
    headers: { 'Content-Type': 'application/octet-stream' },
    body: file,
  });
}

/** A directory downloads as a tar archive. */
export function downloadUrl(sandboxId: string, path: string, entry: Entry): string {
  const archive = entry.type === 'directory' ? { archive: true, filename: `${entry.name}.tar` } : {};
  return apiUrl(filesPath, { sandbox_id: sandboxId, path, ...archive });
}

/** Reads the beginning of a file. `text` is absent if the file is binary. */
export async function preview(sandboxId: string, path: string, signal: AbortSignal): Promise<{ text?: string; truncated: boolean }> {
  const reader = (await apiFetch(filesPath, { params: { sandbox_id: sandboxId, path }, signal })).body?.getReader();
  const decoder = new TextDecoder();
  let text = '';
  let size = 0;
  for (let chunk = await reader?.read(); chunk && !chunk.done; chunk = await reader?.read()) {
    text += decoder.decode(chunk.value.subarray(0, previewBytes - size), { stream: true });
    size += chunk.value.length;
    if (size > previewBytes) break;
  }
  await reader?.cancel();
  return { text: text.includes('\0') ? undefined : text, truncated: size > previewBytes };
}

/** Replaces the characters that would hide or reorder part of a name. */
export const visibleName = (name: string) => name.replace(/[\p{Cc}\u202a-\u202e\u2066-\u2069]/gu, '\ufffd');
