// The patterns start at the root of the repository, where lint.sh runs ESLint.
import js from '@eslint/js';
import globals from 'globals';

const consoleSource = 'server/admin/console/web/**';

export default [
	js.configs.recommended,
	{ ignores: [consoleSource], languageOptions: { globals: globals.node } },
	// The browser tests run in Node.js, and pass functions to the page.
	{ files: [consoleSource, 'test/e2e/browser/**'], languageOptions: { globals: globals.browser } },
];
