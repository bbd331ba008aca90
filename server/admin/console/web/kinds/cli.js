// Builders for the commands that are equivalent to a form.
import { quote } from '../lib/format.js';
import { toYAML } from '../lib/yaml.js';

/** The environment variable that stands for a secret in commands and documents. */
export const secretVariable = 'SECRET';

/** flag returns a flag for each value, and none for undefined. @param {string} name @param {unknown} value @returns {string[]} */
export const flag = (name, value) => [value].flat().filter((v) => v !== undefined)
	.map((v) => (v === true ? `--${name}` : v === false ? `--${name}=false` : `--${name} ${quote(String(v))}`));

/** cli returns an mcpraft command with one flag per line. @param {string[]} words @param {...(string[] | false | undefined)} flags */
export const cli = (words, ...flags) => [['mcpraft', ...words].map(quote).join(' '), ...flags.flatMap((f) => f || [])].join(' \\\n  ');

/** withInput passes a value to a command as YAML on standard input. @param {string} command @param {unknown} value */
export const withInput = (command, value) => `${command} <<'EOF'\n${toYAML(value)}\nEOF`;

/** sequence joins commands, and stops at the first failure. @param {...(string | false | undefined | null)} commands */
export const sequence = (...commands) => commands.filter(Boolean).join(' &&\n');

/** misread reports whether --on would split or trim a resource. A server chooses the names of its tools. @param {string} resource */
export const misread = (resource) => /[\s\x85]$/.test(resource) || (resource.includes(',') && !/^!?resource\//.test(resource));

/** noCommand replaces a command that would apply to other resources than the form. */
export const noCommand = '# No command is equivalent, because a name\n# has a comma or ends with a space.';

/** remaining returns the duration until a time, for flags such as --for. It never returns 0, which means no limit. @param {string | undefined} time */
export function remaining(time) {
	const seconds = Math.floor((Date.parse(time) - Date.now()) / 1000);
	if (Number.isNaN(seconds)) return time;
	const minutes = Math.round(seconds / 60);
	return seconds < 60 ? `${seconds || -1}s` : minutes % 60 ? `${minutes}m` : `${minutes / 60}h`;
}
