// The plans and tool calls in the threads of two runs with a scripted model, by OpenCode 1.19.5 and codex-acp 0.16.0.
// Each line is the `record.update` of an entry that `paddock run -o json` printed.
import { readFileSync } from 'node:fs';

export const recorded = (agent) =>
  readFileSync(new URL(`${agent}.jsonl`, import.meta.url), 'utf8')
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
