import type { Entry } from './api';
import { editsOf, type Edit } from './edits';
import { clip, fields, list, maxText, relative, text, type Fields } from './record';

export interface Step {
  text: string;
  status: string;
}

export type Item = { key: number; at: string; text: string } & (
  | { type: 'user'; turn?: string; delivered: boolean }
  | { type: 'agent' | 'thought'; message: string }
  | { type: 'tool'; call: string; kind: string; status: string; exit?: number; path: string; output: string; edits: Edit[] }
  | { type: 'plan'; steps: Step[] }
  | { type: 'note' | 'warning' }
);

/** The end of a thread, as people read it. */
export interface Transcript {
  items: Item[];
  /** How many earlier items were dropped to bound the tab's memory. */
  dropped: number;
  /** How many turns have ended. */
  turns: number;
  /** The turn that the agent is answering. */
  turn?: string;
}

export const emptyTranscript: Transcript = { items: [], dropped: 0, turns: 0 };

const maxItems = 500;

/** Returns the transcript with more entries. Unchanged items keep their identity. */
export function extend(transcript: Transcript, entries: Entry[]): Transcript {
  const items = [...transcript.items];
  let { turn } = transcript;
  for (const entry of entries) {
    if (entry.source === 'node' && entry.turnId) {
      if (entry.turnId !== turn) beginTurn(items, entry.turnId);
      turn = entry.kind === 'turnEnded' ? undefined : entry.turnId;
    }
    addEntry(items, entry);
  }
  const dropped = items.splice(0, Math.max(0, items.length - maxItems)).length;
  const turns = entries.filter((entry) => entry.kind === 'turnEnded').length;
  return { items, dropped: transcript.dropped + dropped, turns: transcript.turns + turns, turn };
}

function addEntry(items: Item[], entry: Entry) {
  const record = fields(entry.record);
  const base = { key: entry.seq, at: entry.createdAt };
  const note = (message: string) => items.push({ ...base, type: 'note', text: clip(message) });
  if (entry.kind === 'message') {
    const message = (entry.content ?? []).map((block) => block.text).join('\n');
    items.push({ ...base, type: 'user', text: clip(message), turn: entry.turnId, delivered: entry.status === 'delivered' });
  } else if (entry.truncated || entry.recordBase64) {
    note("A record cannot be shown here. The run's history has it.");
  } else if (entry.kind === 'update') {
    addUpdate(items, base, entry.turnId, fields(record.update));
  } else if (entry.kind === 'turnEnded' && !['', 'end_turn'].includes(text(record.stop_reason))) {
    note(`The turn stopped: ${text(record.stop_reason).replaceAll('_', ' ')}`);
  } else if (entry.kind === 'gap') {
    note(`Some output is missing: ${text(record.reason)}`);
  }
}

type Base = Pick<Item, 'key' | 'at'>;

/** The first record of a turn shows that the agent has its message. One that was sent during an earlier turn moves behind that turn. */
function beginTurn(items: Item[], turn: string) {
  const at = items.findLastIndex((item) => item.type === 'user' && item.turn === turn);
  const message = items[at];
  if (message?.type !== 'user') return;
  const later = items.splice(at).slice(1);
  const waiting = (item: Item) => item.type === 'user' && item.key > message.key;
  items.push(...later.filter((item) => !waiting(item)), { ...message, delivered: true }, ...later.filter(waiting));
}

function addUpdate(items: Item[], base: Base, turn: string | undefined, update: Fields) {
  switch (update.sessionUpdate) {
    case 'agent_message_chunk':
      addChunk(items, base, 'agent', update);
      return;
    case 'agent_thought_chunk':
      addChunk(items, base, 'thought', update);
      return;
    case 'tool_call':
    case 'tool_call_update':
      addTool(items, base, turn, update);
      return;
    case 'paddock_note':
      items.push({ ...base, type: 'warning', text: clip(text(fields(update.content).text)) });
      return;
    case 'plan':
      addPlan(items, base, turn, update.entries);
  }
}

/** A turn shows its latest plan, in the place of its first. */
function addPlan(items: Item[], base: Base, turn: string | undefined, entries: unknown) {
  const steps = list(entries).slice(0, 100).map(fields);
  const plan: Item = {
    ...base,
    type: 'plan',
    text: '',
    steps: steps.map((step) => ({ text: text(step.content).slice(0, 500), status: text(step.status) })),
  };
  const at = items.findLastIndex((item) => item.type === 'plan' || (item.type === 'user' && item.turn === turn));
  const earlier = items[at];
  if (earlier?.type === 'plan') items[at] = { ...plan, key: earlier.key };
  else items.push(plan);
}

function addChunk(items: Item[], base: Base, type: 'agent' | 'thought', update: Fields) {
  const block = fields(update.content);
  const chunk = ['', 'text'].includes(text(block.type)) ? text(block.text) : `[${text(block.type)}]`;
  const message = text(update.messageId);
  const last = items.at(-1);
  if (last?.type === type && last.message === message && last.text.length + chunk.length <= maxText) {
    items[items.length - 1] = { ...last, text: last.text + chunk };
  } else if (chunk.trim() !== '') {
    items.push({ ...base, type, message, text: chunk });
  }
}

export const isFinished = (status: string) => status === 'completed' || status === 'failed';

/** Each record of a call has all of its fields, so it replaces the previous one. */
function addTool(items: Item[], base: Base, turn: string | undefined, update: Fields) {
  const call = text(update.toolCallId);
  const at = items.findLastIndex((item) => item.type === 'tool' && item.call === call && !isFinished(item.status));
  const earlier = items[at];
  const { todos } = fields(update.rawInput);
  // OpenCode keeps its plan with a tool.
  if (Array.isArray(todos) && update.kind === 'other' && update.status === 'completed') {
    if (earlier) items.splice(at, 1);
    addPlan(items, base, turn, todos);
    return;
  }
  const tool: Item = { ...base, type: 'tool', call, ...describeTool(update), ...outcomeOf(update) };
  if (earlier) items[at] = { ...tool, key: earlier.key };
  else items.push(tool);
}

function describeTool(update: Fields) {
  const [input, result] = [fields(update.rawInput), fields(update.rawOutput)];
  // Codex reads and searches with commands. Those keep their kind, but the command is what is shown.
  const command = commandOf(input.command);
  const kind = command && update.kind !== 'read' && update.kind !== 'search' ? 'execute' : text(update.kind);
  const path = kind === 'execute' ? '' : relative(text(fields(list(update.locations)[0]).path));
  const title = relative(text(update.title)) || kind || 'unnamed call';
  const edits = kind === 'execute' ? [] : editsOf(update);
  const files = edits.map((edit) => edit.path).join(', ') || (['read', 'edit'].includes(kind) ? path : '');
  const summary = command || files || (title.includes(path) ? title : `${title} ${path}`);
  const content = list(update.content).map((part) => unfence(text(fields(fields(part).content).text)));
  const output = text(result.aggregated_output) || content.filter(Boolean).join('\n') || text(result.stderr);
  return { kind, path, edits, text: clip(summary), output: clip(output.trimEnd()) };
}

/** Removes the Markdown code fence that some agents put around a tool's whole output. */
function unfence(output: string): string {
  const [first = '', ...lines] = output.trim().split('\n');
  const fence = /^`{3,}/.exec(first)?.[0];
  const closed = fence !== undefined && lines.pop() === fence;
  return closed && (first === '```console' || !lines.some((line) => line.startsWith(fence))) ? lines.join('\n') : output;
}

/** Some agents call a command completed whatever its exit status. OpenCode's is null if it killed the command. */
function outcomeOf(update: Fields) {
  const status = text(update.status);
  const output = fields(update.rawOutput);
  const { exit: reported } = fields(output.metadata);
  const exit = [reported, output.exit_code, output.exitCode].find((code): code is number => typeof code === 'number' && code !== 0);
  return isFinished(status) && (exit !== undefined || reported === null) ? { status: 'failed', exit } : { status };
}

function commandOf(command: unknown): string {
  const words = list(command).map(text);
  const isScript = words.length === 3 && (words[1] === '-c' || words[1] === '-lc');
  return text(command) || (isScript ? words.slice(2) : words).join(' ');
}
