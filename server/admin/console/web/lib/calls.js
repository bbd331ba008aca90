// Links to the Calls page, and the audit query for its filters.
import { html } from './html.js';
import { can } from './api.js';
import { userName } from './format.js';

/**
 * The parameters of the Calls page. tool is the name at server, and id selects a call. only omits the other failed requests.
 * @typedef {Partial<Record<'show' | 'q' | 'user' | 'server' | 'tool' | 'guardrail' | 'denial' | 'only' | 'since' | 'until' | 'id', string>>} CallFilters
 */

/** callsHref returns a link to the Calls page. @param {CallFilters} filters */
export const callsHref = (filters) => `#/calls?${new URLSearchParams(Object.entries(filters).filter(([, value]) => value))}`;

/** linkToCalls links text to its calls, unless filters is false or the user cannot read calls. Errors and denials have their colors. @param {string} text @param {CallFilters | false} filters */
export function linkToCalls(text, filters) {
	const tone = (filters && { errors: 'bad tone', denied: 'deny tone' }[filters.show]) || '';
	return filters && can('audit.read') ? html`<a class="drill ${tone}" href=${callsHref(filters)}>${text}</a>` : tone ? html`<span class=${tone}>${text}</span>` : text;
}

/** The values of show, with their audit filters. */
export const callGroups = [
	{ value: '', label: 'All', query: {} },
	{ value: 'problems', label: 'Problems', query: { outcome: 'tool_error,failed,refused,lost,began' } },
	{ value: 'errors', label: 'Errors', query: { cause: 'errors' } },
	{ value: 'denied', label: 'Denied', query: { cause: 'denied' } },
];

/** callQuery returns the parameters of /v1/audit. @param {CallFilters} filters @returns {Record<string, string>} */
export function callQuery({ show, q = '', user, server, tool, guardrail, denial, only, since, until }) {
	return {
		calls: 'true', failures: only ? undefined : 'true', user, guardrail, denial, until, text: q.trim(),
		since: since ?? (q.trim() ? '24h' : '1h'),
		resource: server && (tool ? `tool/${server}/${tool}` : `server/${server}`),
		...callGroups.find((group) => group.value === show)?.query,
	};
}

/** senderOf names the user of a request, as the CLI does. @param {API.AuditRow} event */
export const senderOf = (event) => userName(event.user) || 'nobody';
