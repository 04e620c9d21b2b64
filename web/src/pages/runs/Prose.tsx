import MarkdownIt from 'markdown-it';
import { createElement, Fragment, useMemo, type ReactNode } from 'react';
import { reveal } from '../../lib/reveal';
import { Code, Revealed } from './code/Code';
import { webUrl } from './api';
import './prose.css';

// Only the parser is used. Its tokens become React elements of the few types below, so no HTML is ever built.
// Link definitions stay text, because an unused one would be invisible.
const parser = new MarkdownIt({ html: false, breaks: true, linkify: true }).disable('reference');
parser.linkify.set({ fuzzyLink: false, fuzzyEmail: false });

type Token = ReturnType<typeof parser.parse>[number];

/** A message with more tokens stays plain text. A short table can have very many cells. */
const maxTokens = 5000;

const plainTags = new Set(['p', 'ul', 'li', 'blockquote', 'thead', 'tbody', 'tr', 'strong', 'em', 's']);

const attribute = (token: Token, name: string) => String(token.attrGet(name) ?? '');

/** The label is never the link. What can be clicked is the target itself, as the browser will read it. */
function Target({ href, label }: { href: string; label?: ReactNode }) {
  const url = webUrl(href);
  const target = url ? (
    <a href={url} target="_blank" rel="noopener noreferrer nofollow">
      {url}
    </a>
  ) : (
    <code>{reveal(href)}</code>
  );
  return label ? (
    <>
      {label} ({target})
    </>
  ) : (
    target
  );
}

function leaf(token: Token): ReactNode {
  switch (token.type) {
    case 'inline':
      return draw(token.children ?? []);
    case 'code_inline':
      return (
        <code>
          <Revealed text={token.content} />
        </code>
      );
    case 'fence':
    case 'code_block':
      return <Code text={token.content.replace(/\n$/, '')} language={/^[\w+#-]*/.exec(token.info.trim())?.[0].toLowerCase()} />;
    case 'image':
      return <Target href={attribute(token, 'src')} label={`Image: ${reveal(token.content)}`} />;
    case 'softbreak':
    case 'hardbreak':
      return '\n';
    case 'hr':
      return <hr />;
    default:
      return <Revealed text={token.content} />;
  }
}

function branch(token: Token, children: ReactNode[]): ReactNode {
  const { tag } = token;
  const element = (type: string | typeof Fragment, props: object | null = null) => createElement(type, props, ...children);
  if (token.hidden) return element(Fragment); // the paragraphs of a tight list
  if (/^h[1-6]$/.test(tag)) return element(`h${Math.min(Number(tag[1]) + 2, 6)}`); // below the page's own headings
  switch (tag) {
    case 'a':
      return <Target href={attribute(token, 'href')} label={token.info === 'auto' ? undefined : element(Fragment)} />;
    case 'ol':
      return element('ol', { start: Number(attribute(token, 'start') || 1) });
    case 'th':
    case 'td':
      return element(tag, { className: /right|center/.exec(attribute(token, 'style'))?.[0] });
    case 'table':
      return (
        <div className="prose-table" role="region" aria-label="Table" tabIndex={0}>
          {element('table')}
        </div>
      );
    default:
      return element(plainTags.has(tag) ? tag : Fragment);
  }
}

/** Turns a flat list of opening, closing and whole tokens into a tree. */
function draw(tokens: Token[]): ReactNode {
  const open: { token: Token; siblings: ReactNode[] }[] = [];
  let nodes: ReactNode[] = [];
  for (const token of tokens) {
    if (token.nesting === 1) {
      open.push({ token, siblings: nodes });
      nodes = [];
    } else if (token.nesting === 0) {
      nodes.push(leaf(token));
    } else {
      const parent = open.pop();
      parent?.siblings.push(branch(parent.token, nodes));
      nodes = parent?.siblings ?? nodes;
    }
  }
  return createElement(Fragment, null, ...nodes);
}

/** The parser drops what is nested 100 levels deep, and does not limit emphasis. */
const maxLevel = 24;

function format(text: string): ReactNode {
  const tokens = parser.parse(text, {});
  const all = tokens.flatMap((token) => [token, ...(token.children ?? [])]);
  if (all.length <= maxTokens && all.every(({ level }) => level <= maxLevel)) return draw(tokens);
  return (
    <p>
      <Revealed text={text} />
    </p>
  );
}

/** An agent's Markdown. HTML stays text, and images are not loaded. */
export function Prose({ text }: { text: string }) {
  return <div className="prose">{useMemo(() => format(text), [text])}</div>;
}
