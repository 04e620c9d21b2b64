const maxLineLength = 4000;
const blockLines = 100;
const blockLength = 16_000;
const maxBlocks = 50;

// Terminal escape sequences, control characters other than tab, and bidirectional overrides.
// eslint-disable-next-line no-control-regex
const invisible = /\x1b(?:\[[0-?]*[ -/]*[@-~]|\][^\x07\x1b]*(?:\x07|\x1b\\)|[ -/]*[0-~])|[\x00-\x08\x0b-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069]/g;

/** A line as a terminal would leave it: a carriage return starts it again. */
function clean(line: string): string {
  const last = line.split('\r').findLast(Boolean) ?? '';
  return last.replace(invisible, '');
}

export interface LogBlock {
  id: number;
  text: string;
}

/** The end of a log: at most 5,000 lines or 1 MB, in blocks that a view need not render again. */
export class LogBuffer {
  private closed: LogBlock[] = [];
  private open = '';
  private openLines = 0;
  private partial = '';
  private nextId = 0;

  /** Adds text, which may begin and end in the middle of a line. */
  append(text: string) {
    const lines = (this.partial + text).split('\n');
    this.partial = lines.pop() ?? '';
    for (const line of lines) this.addLine(line);
    while (this.partial.length > maxLineLength) {
      this.addLine(this.partial.slice(0, maxLineLength));
      this.partial = this.partial.slice(maxLineLength);
    }
  }

  private addLine(line: string) {
    for (let at = 0; at === 0 || at < line.length; at += maxLineLength) {
      this.open += `${clean(line.slice(at, at + maxLineLength))}\n`;
      if (++this.openLines < blockLines && this.open.length < blockLength) continue;
      this.closed.push({ id: this.nextId++, text: this.open });
      this.open = '';
      this.openLines = 0;
      if (this.closed.length > maxBlocks) this.closed.shift();
    }
  }

  /** The first block's id is above 0 if older lines were dropped. */
  blocks(): LogBlock[] {
    const text = this.open + clean(this.partial);
    return text ? [...this.closed, { id: this.nextId, text }] : [...this.closed];
  }
}
