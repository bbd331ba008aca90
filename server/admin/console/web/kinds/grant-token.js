// The first step of a grant in a cluster without an identity provider, where each person has an API token.
import { html, useState } from '../lib/html.js';
import { can } from '../lib/api.js';
import { useAll } from '../lib/data.js';
import { userID } from '../lib/format.js';
import { describeSubject } from '../lib/names.js';
import { docs } from '../lib/route.js';
import { CloseButton, Dialog } from '../ui/dialog.js';
import { Field, Input, Select } from '../ui/inputs.js';
import { ErrorBanner } from '../ui/page.js';
import { hasExpired } from '../ui/subject.js';
import { unrestricted } from './spec.js';

/** withUse returns roles that also allow the use of some resources. @param {API.HeldRole[]} roles @param {string[]} on */
function withUse(roles, on) {
	const held = roles.find((h) => h.role === 'user');
	if (!held) return [...roles, { role: 'user', on }];
	return held.on.includes(unrestricted) ? roles : roles.map((h) => (h === held ? { ...h, on: [...new Set([...h.on, ...on])] } : h));
}

/** usersOf returns the subjects of the named users who have one of the tokens. @param {API.Token[]} tokens @param {API.User[]} users */
function usersOf(tokens, users) {
	const holders = new Set(tokens.map((t) => userID(t.user)));
	return users.filter((u) => u.user.issuer === 'mcpraft' && holders.has(userID(u.user))).map((u) => `user:${userID(u.user)}`);
}

/** @param {{on?: string[], isManaged: (token: string) => boolean, openToken: (name: string | undefined, proposal: import('./spec.js').Proposal) => void, openGrant: (subject?: string) => void}} props */
export function GrantByToken({ on = [], isManaged, openToken, openGrant }) {
	const [chosen, setChosen] = useState('');
	const [person, setPerson] = useState('');
	const { data, error } = useAll(can('tokens.list') && '/v1/tokens');
	const users = useAll(can('users.read') && '/v1/users');
	const working = (data?.items ?? []).filter((/** @type {API.Token} */ t) => !t.disabled && !hasExpired(t.expires));
	const people = usersOf(working, users.data?.items ?? []);
	// A token without roles can already use everything, and its first role would restrict it.
	const takesRoles = (/** @type {API.Token} */ t) => can('tokens.put_roles') && t.roles?.length && !isManaged(t.name);
	const services = working.filter((t) => !people.includes(`user:${userID(t.user)}`) && takesRoles(t));
	const options = [
		{ value: '', label: 'A new API token' },
		...people.map((subject) => ({ value: subject, label: describeSubject(subject).label })),
		...services.map((t) => ({ value: t.name, label: `${t.name} (API token)` })),
	];
	const next = () => {
		if (people.includes(chosen)) return openGrant(chosen);
		if (chosen) return openToken(chosen, { amend: (token) => ({ ...token, roles: token.roles && withUse(token.roles, on) }) });
		const holder = person.trim() || undefined;
		const name = holder?.toLowerCase().replace(/[^a-z0-9]+/g, '-').replace(/^-|-$/g, '');
		return openToken(undefined, { name, values: { ttl: '2160h', holder, roles: [{ role: 'user', on }] } });
	};
	return html`<${Dialog} title="Grant access">
		<p>This cluster has no identity provider, so each person connects with an API token. To let people use their company accounts,
			${' '}<a class="link" href=${docs('guides/sign-in.md')} target="_blank" rel="noreferrer">set up sign-in</a>.</p>
		${error && html`<${ErrorBanner} title="Cannot list the API tokens." error=${error} />`}
		<${Field} label="Give access to" help="The next step shows the servers and tools, where you can add more.">${(attributes) => html`<${Select} ...${attributes} options=${options} value=${chosen} onChange=${setChosen} />`}<//>
		${!chosen && html`<${Field} label="Person" optional help="The person appears under Users, and can get access that ends. For a service, leave this empty.">
			${(attributes) => html`<${Input} ...${attributes} value=${person} onChange=${setPerson} />`}<//>`}
		<div><button type="button" class="link" onClick=${() => openGrant()}>Create a grant instead</button> for a user or group of a provider that you will add.</div>
		<${CloseButton} label="Cancel"><button type="button" class="btn primary" onClick=${next}>Continue</button><//>
	<//>`;
}
