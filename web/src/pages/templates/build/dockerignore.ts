interface Rule {
  pattern: RegExp;
  include: boolean;
}

function clean(pattern: string): string {
  const parts: string[] = [];
  for (const part of pattern.split('/')) {
    if (part === '..' && parts.length > 0) parts.pop();
    else if (part !== '' && part !== '.') parts.push(part);
  }
  return parts.join('/');
}

const literal = (text: string) => text.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&');

function translate(token: string): string {
  if (token === '**/') return '(?:.*/)?';
  if (token === '**') return '.*';
  if (token === '*') return '[^/]*';
  if (token === '?') return '[^/]';
  if (token.startsWith('[')) return token;
  return literal(token.length > 1 && token.startsWith('\\') ? token.slice(1) : token);
}

/** A pattern that matches a directory also matches everything in it. */
function compile(pattern: string): RegExp {
  const source = clean(pattern).replace(/\*\*\/|\*\*|\\.|\[[^\]]+\]|./gs, translate);
  try {
    return new RegExp(`^${source}(?:/|$)`, 's');
  } catch {
    throw new Error(`.dockerignore has an invalid pattern: ${pattern}`);
  }
}

/** Returns a test for the paths that a .dockerignore file excludes. The last matching line decides. */
export function dockerignore(text: string): (path: string) => boolean {
  const rules = text
    .split('\n')
    .filter((line) => !line.startsWith('#'))
    .map((line) => line.trim())
    .filter((line) => line !== '')
    .map((line): Rule => {
      const include = line.startsWith('!');
      return { include, pattern: compile(include ? line.slice(1).trim() : line) };
    });
  return (path) => rules.reduce((ignored, rule) => (rule.pattern.test(path) ? !rule.include : ignored), false);
}
