// The state of users and groups at identity providers that use SCIM.
import { html } from '../lib/html.js';
import { cluster } from '../lib/cluster.js';
import { number, plain, plural, principal, relative, userID } from '../lib/format.js';
import { describeSubject, groupSubject, unknownGroups } from '../lib/names.js';
import { href } from '../lib/route.js';
import { useStore } from '../lib/store.js';
import { Banner, Tag } from './basics.js';

/** Standing explains a state that needs attention. @param {{of: API.Provisioning | undefined}} props */
export function Standing({ of }) {
	if (of?.state === 'unprovisioned') {
		return html`<${Banner} tone=${of.denied ? 'deny' : 'warn'} title="Not provisioned.">No SCIM record has this user's ID as its externalId,
			${of.denied ? ' so every credential is denied' : ' so the identity provider cannot deactivate the user'}. Assign the user to this application there, or correct the mapping.<//>`;
	}
	if (of?.denied) {
		return html`<${Banner} tone="deny" title="${of.state === 'deleted' ? 'Deleted' : 'Deactivated'} by the identity provider${of.deactivated ? ` ${relative(of.deactivated)}` : ''}.">
			Every credential is denied until the identity provider reactivates the user.<//>`;
	}
	return !!of?.dormant && html`<${Banner} tone="warn" title="Reactivated.">The user's API tokens are denied until the user signs in again.<//>`;
}

const sources = { directory: 'From the directory', token: 'From the latest token', request: 'Assumed in this check' };

/** Groups lists groups by their source. Without provisioning, names come from a token. @param {{issuer: string, names?: string[], of: API.Provisioning | undefined}} props */
export function Groups({ issuer, names = [], of }) {
	const groups = (of?.groups ?? names.map((name) => ({ name, source: 'token' }))).filter((g) => g.name !== unknownGroups);
	const tag = (/** @type {string} */ name) => html`<span class="text" title=${plain(name)}><${Tag}><bdi>${describeSubject(groupSubject(issuer, name)).label}</bdi><//></span>`;
	return html`<div class="groups">${[...new Set(groups.map((g) => g.source))].map((source) => html`<div>
		<div class="row wrap">${groups.filter((g) => g.source === source).map((g) => tag(g.name))}</div><small>${sources[source] ?? plain(source)}</small></div>`)}
		${names.includes(unknownGroups) ? html`<div>${groups.length ? 'Others are unknown' : 'Unknown'}<small class="block">The latest token does not list all groups.</small></div>` : !groups.length && 'None'}</div>`;
}

/** Directories shows the last synchronization of each issuer, and the users who match no record. */
export const Directories = () => useStore(cluster).data?.directories?.map((d) => {
	const named = d.unprovisioned_users ?? [];
	return html`<${Banner} tone=${d.unprovisioned || !d.last_sync ? 'warn' : 'info'} title="SCIM from ${d.issuer} ${d.last_sync ? `last synchronized ${relative(d.last_sync)}` : 'has never synchronized'}.">
		${d.last_sync && `${plural(d.active, 'active user')}, ${number(d.deactivated)} deactivated, ${plural(d.groups, 'group')}.`}
		${d.unprovisioned > 0 && html`<span class="block">${plural(d.unprovisioned, 'user with credentials matches', 'users with credentials match')} no record${d.required && ' (denied)'}${named.length ? ': ' : ''}
			${named.map((user, i) => html`${i > 0 && ', '}<a href=${href('users', userID(user))}><bdi>${principal(user)}</bdi></a>`)}${named.length > 0 && named.length < d.unprovisioned && ' and others'}.</span>`}<//>`;
});
