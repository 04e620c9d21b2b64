/** A file of a build context. `path` is relative, with `/` between its parts. */
export interface ContextFile {
  path: string;
  content: Blob;
}

const blockSize = 512;
const encoder = new TextEncoder();

function header(name: string, type: '0' | 'x', size: number): Uint8Array<ArrayBuffer> {
  const block = new Uint8Array(blockSize);
  const put = (offset: number, text: string) => {
    block.set(encoder.encode(text), offset);
  };
  const octal = (offset: number, digits: number, value: number) => {
    put(offset, value.toString(8).padStart(digits, '0'));
  };
  put(0, name);
  octal(100, 7, 0o755); // browsers do not reveal modes, and scripts must stay executable
  octal(108, 7, 0);
  octal(116, 7, 0);
  octal(124, 11, size);
  octal(136, 11, 0);
  put(148, ' '.repeat(8));
  put(156, type);
  put(257, 'ustar\u000000');
  const checksum = block.reduce((sum, byte) => sum + byte, 0);
  put(148, checksum.toString(8).padStart(6, '0') + '\0');
  return block;
}

/** A PAX record starts with its own length in bytes. */
function paxRecord(key: string, value: string): string {
  const rest = ` ${key}=${value}\n`;
  const bytes = encoder.encode(rest).length;
  let length = bytes;
  while (length !== bytes + String(length).length) length = bytes + String(length).length;
  return String(length) + rest;
}

const padding = (size: number) => new Uint8Array((blockSize - (size % blockSize)) % blockSize);

/** Returns a tar archive of the files. It refers to their contents, and does not read them. */
export function tar(files: ContextFile[]): Blob {
  const parts: BlobPart[] = [];
  for (const { path, content } of files) {
    // PAX records hold names and sizes that do not fit a plain header.
    const records = encoder.encode(paxRecord('path', path) + paxRecord('size', String(content.size)));
    parts.push(header('pax', 'x', records.length), records, padding(records.length));
    parts.push(header('file', '0', 0), content, padding(content.size));
  }
  parts.push(new Uint8Array(2 * blockSize));
  return new Blob(parts);
}
