// The color theme, which follows the system unless the user overrides it.
import { store } from './store.js';

const keyName = 'mcpraft-console-theme';
const choices = ['system', 'light', 'dark'];

/** The user's choice. The value also changes when the system's theme does. */
export const theme = store({ choice: choices.find((c) => c === localStorage.getItem(keyName)) ?? 'system' });
document.documentElement.dataset.theme = theme.get().choice;
matchMedia('(prefers-color-scheme: dark)').addEventListener('change', () => theme.set({ ...theme.get() }));

/** nextTheme switches to the next choice, and stores it in the browser. */
export function nextTheme() {
	const choice = choices[(choices.indexOf(theme.get().choice) + 1) % choices.length];
	localStorage.setItem(keyName, choice);
	document.documentElement.dataset.theme = choice;
	theme.set({ choice });
}
