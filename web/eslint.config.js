import js from '@eslint/js';
import a11y from 'eslint-plugin-jsx-a11y';
import hooks from 'eslint-plugin-react-hooks';
import { defineConfig } from 'eslint/config';
import globals from 'globals';
import ts from 'typescript-eslint';

const markup = 'Names, logs and file contents are untrusted: render them as text.';

export default defineConfig(
  { ignores: ['src/api/generated', '.tmp'] },
  js.configs.recommended,
  { rules: { eqeqeq: ['error', 'smart'], 'max-lines': ['error', 400], 'no-eval': 'error' } },
  {
    // Specs run in Node, and pass functions to the browser.
    files: ['**/*.js'],
    languageOptions: { globals: { ...globals.node, ...globals.browser } },
  },
  {
    files: ['src/**/*.{ts,tsx}'],
    extends: [ts.configs.recommendedTypeChecked, a11y.flatConfigs.recommended],
    plugins: { 'react-hooks': hooks },
    languageOptions: { parserOptions: { projectService: true, tsconfigRootDir: import.meta.dirname } },
    rules: {
      'react-hooks/rules-of-hooks': 'error',
      'react-hooks/exhaustive-deps': 'error',
      // A region that scrolls must take the focus, or a keyboard cannot scroll it.
      'jsx-a11y/no-noninteractive-tabindex': ['error', { roles: ['region', 'log', 'tabpanel'] }],
      'no-restricted-globals': ['error', { name: 'fetch', message: 'Use apiFetch.' }, 'confirm', 'alert', 'prompt'],
      'no-restricted-syntax': [
        'error',
        { selector: 'JSXAttribute[name.name="dangerouslySetInnerHTML"]', message: markup },
        { selector: 'MemberExpression[property.name=/^(innerHTML|outerHTML|insertAdjacentHTML)$/]', message: markup },
      ],
    },
  },
);
