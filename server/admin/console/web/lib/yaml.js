// A YAML writer for JSON values.
import { plain } from './format.js';

/** scalar quotes every string that a YAML parser could read as another type or as syntax. @param {unknown} value */
function scalar(value) {
	const safe = typeof value === 'string' && /^([a-z][\w./@*-]*( [\w./@*-]+)*|\d+(ms|[smhd])(\d+[ms])*)$/i.test(value) && !/^(true|false|null|yes|no|on|off|y|n)$/i.test(value);
	return safe ? value : plain(JSON.stringify(value));
}

/** @param {any} value @returns {string[]} */
function lines(value) {
	const isBlock = (v) => v !== null && typeof v === 'object' && Object.values(v).some((inner) => inner !== undefined);
	if (!isBlock(value)) return [scalar(value)];
	if (Array.isArray(value)) return value.flatMap((item) => lines(item).map((line, i) => (i ? '  ' : '- ') + line));
	return Object.entries(value).filter(([, v]) => v !== undefined).flatMap(([name, v]) => {
		const key = name === 'on' ? name : scalar(name); // mcpraft reads this key as a string
		return isBlock(v) ? [`${key}:`, ...lines(v).map((line) => `  ${line}`)] : [`${key}: ${scalar(v)}`];
	});
}

/** toYAML returns a stream of YAML documents. No string in it spans lines. @param {...unknown} documents */
export const toYAML = (...documents) => documents.map((d) => lines(d).join('\n')).join('\n---\n');
