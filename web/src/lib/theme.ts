import { createStore, useStore } from './store';

export type Theme = 'light' | 'dark';

const key = 'paddock.theme';
const prefersDark = matchMedia('(prefers-color-scheme: dark)');
const system = (): Theme => (prefersDark.matches ? 'dark' : 'light');
const theme = createStore(system());

function apply() {
  const chosen = localStorage.getItem(key);
  const next = chosen === 'light' || chosen === 'dark' ? chosen : system();
  document.documentElement.dataset.theme = next;
  theme.set(next);
}
prefersDark.addEventListener('change', apply);
apply();

/** Choosing the system's theme goes back to following the system. */
export function setTheme(next: Theme) {
  if (next === system()) localStorage.removeItem(key);
  else localStorage.setItem(key, next);
  apply();
}

export const useTheme = () => useStore(theme);

/** The current value of a variable of tokens.css, for drawing on a canvas. */
export const cssColor = (name: string) => getComputedStyle(document.documentElement).getPropertyValue(name).trim();
