// Notices about the versions of servers that were added from a registry.
import { html } from '../lib/html.js';
import { can } from '../lib/api.js';
import { useAll } from '../lib/data.js';
import { plain, sentence } from '../lib/format.js';
import { ownerOf } from '../kinds/actions.js';
import { Badge, Banner, Time } from '../ui/basics.js';

/** useUpdates returns the results of the last checks, by server. @param {API.Upstream[]} servers @returns {Map<string, API.Update>} */
export function useUpdates(servers) {
	const { data } = useAll(can('updates.list') && servers.some((u) => u.origin) && '/v1/updates', undefined, 15_000);
	return new Map(data?.items.map((update) => [update.alias, update]));
}

const isWithdrawn = (/** @type {API.Update | undefined} */ update) => ['deprecated', 'deleted', 'altered'].includes(update?.status);

/** @param {{update?: API.Update}} props */
export function UpdateBadge({ update }) {
	if (isWithdrawn(update)) return html` <${Badge} tone="warn">Version ${update.status}<//>`;
	return update?.status === 'outdated' && html` <${Badge} tone="info">Update available<//>`;
}

/** @param {{server: API.Upstream}} props */
export function UpdateBanner({ server }) {
	const update = useUpdates([server]).get(server.alias);
	if (!update) return null;
	const { version, latest, status, message, error, checked } = update;
	const command = `mcpraft upstreams upgrade ${server.alias}${ownerOf('upstream', server.alias) ? ' --print' : ''}`;
	const upgrade = latest && (latest !== version || status === 'altered') && html`To review version ${latest}, run <code>${command}</code>.`;
	return html`${status === 'outdated' && html`<${Banner} title="An update is available.">${upgrade}<//>`}
		${isWithdrawn(update) && html`<${Banner} tone="warn" title="Version ${version} was ${status} in its registry.">${message && `The publisher wrote: "${plain(message)}". `}${upgrade}<//>`}
		${error && html`<${Banner} title="Cannot check for updates.">${sentence(plain(error))}. Last successful check: <${Time} at=${checked} /><//>`}`;
}
