import { common, createLowlight } from 'lowlight';
import { kinds, type ColorRequest, type Colors } from './kinds';

const lowlight = createLowlight(common);
lowlight.registerAlias({ json: ['jsonl', 'json5'], xml: ['htm', 'vue', 'svelte'], python: ['pyi'], ruby: ['gemfile', 'rakefile'] });

/** The scopes of highlight.js. Any other takes the color of the scope around it. */
const scopes: Record<string, (typeof kinds)[number]> = {};
for (const [kind, names] of [
  ['plain', 'subst'],
  ['keyword', 'keyword doctag name selector-tag template-tag meta deletion'],
  ['string', 'string regexp code addition'],
  ['number', 'number literal symbol bullet variable template-variable'],
  ['name', 'title section type built_in attr attribute selector-id selector-class'],
  ['comment', 'comment quote'],
] as const) {
  for (const name of names.split(' ')) scopes[`hljs-${name}`] = kind;
}

type Nodes = ReturnType<typeof lowlight.highlight>['children'];

function color(language: string, text: string): Uint8Array {
  const colors = new Uint8Array(text.length);
  let at = 0;
  const paint = (nodes: Nodes, outer: number) => {
    for (const node of nodes) {
      if (node.type === 'text') colors.fill(outer, at, (at += node.value.length));
      if (node.type !== 'element') continue;
      const kind = scopes[(node.properties.className as string[])[0] ?? ''];
      paint(node.children, kind ? kinds.indexOf(kind) : outer);
    }
  };
  paint(lowlight.highlight(language, text).children, 0);
  return colors;
}

onmessage = ({ data: { language, texts } }: MessageEvent<ColorRequest>) => {
  const colors: Colors = lowlight.registered(language) ? texts.map((text) => color(language, text)) : [];
  postMessage(colors);
};
postMessage('ready');
