import { FitAddon } from '@xterm/addon-fit';
import { Terminal } from '@xterm/xterm';
import '@xterm/xterm/css/xterm.css';
import { cssColor } from '../../../lib/theme';

// xterm.js creates <style> elements, and has no option for the nonce that the content security policy requires.
const nonce = document.querySelector<HTMLMetaElement>('meta[property="csp-nonce"]')?.nonce;
const createElement = document.createElement.bind(document);
document.createElement = (tag: string, options?: ElementCreationOptions) => {
  const element = createElement(tag, options);
  if (tag === 'style') element.nonce = nonce;
  return element;
};

/** Opens a terminal that fills `element`. `onLeave` moves the focus out of it, since Tab belongs to the shell. */
export function openScreen(element: HTMLElement, onLeave: () => void) {
  const terminal = new Terminal({
    fontFamily: cssColor('--mono'),
    fontSize: 13,
    lineHeight: 1.2,
    scrollback: 5000,
    minimumContrastRatio: 4.5,
    theme: { background: '#0f1216', foreground: '#e4e8ee', cursor: '#55c7cb', selectionBackground: '#2a5560' },
    linkHandler: { activate: () => undefined }, // output is untrusted, and a link's text can hide its address
  });
  const fit = new FitAddon();
  terminal.loadAddon(fit);
  terminal.open(element);
  terminal.attachCustomKeyEventHandler((event) => {
    if (event.type !== 'keydown' || !event.ctrlKey) return true;
    if (event.key === '.') onLeave();
    else if (event.key === 'c' && terminal.hasSelection())
      setTimeout(() => terminal.clearSelection()); // after the browser has copied it
    else return true;
    return false;
  });
  const resize = () => {
    if (element.clientWidth > 0) fit.fit(); // a hidden terminal keeps its size
  };
  resize();
  const observer = new ResizeObserver(resize);
  observer.observe(element);
  const close = () => {
    observer.disconnect();
    terminal.dispose();
  };
  return { terminal, close };
}
