// The first step of a grant in a cluster without an identity provider, where each person has an API token.
import { html, useState } from '../lib/html.js';
import { can } from '../lib/api.js';
import { useAll } from '../lib/data.js';
import { docs } from '../lib/route.js';
import { CloseButton, Dialog } from '../ui/dialog.js';
import { Field, Select } from '../ui/inputs.js';
import { ErrorBanner } from '../ui/page.js';
import { unrestricted } from './spec.js';

/** withUse returns roles that also allow the use of some resources. @param {API.HeldRole[]} roles @param {string[]} on */
function withUse(roles, on) {
	const held = roles.find((h) => h.role === 'user');
	if (!held) return [...roles, { role: 'user', on }];
	return held.on.includes(unrestricted) ? roles : roles.map((h) => (h === held ? { ...h, on: [...new Set([...h.on, ...on])] } : h));
}

/** @param {{on?: string[], isManaged: (token: string) => boolean, openToken: (name: string | undefined, proposal: import('./spec.js').Proposal) => void, openGrant: () => void}} props */
export function GrantByToken({ on = [], isManaged, openToken, openGrant }) {
	const [name, setName] = useState('');
	const { data, error } = useAll(can('tokens.list') && can('tokens.put_roles') && '/v1/tokens');
	// A token without roles can already use everything, and its first role would restrict it.
	const tokens = (data?.items ?? []).filter((/** @type {API.Token} */ t) => t.roles?.length && !t.disabled && !isManaged(t.name));
	const options = [{ value: '', label: 'A new API token' }, ...tokens.map((t) => ({ value: t.name, label: t.name }))];
	const next = () => (name ? openToken(name, { amend: (token) => ({ ...token, roles: token.roles && withUse(token.roles, on) }) })
		: openToken(undefined, { values: { ttl: '2160h', roles: [{ role: 'user', on }] } }));
	return html`<${Dialog} title="Grant access">
		<p>This cluster has no identity provider, so each person connects with an API token. To let people use their company accounts,
			${' '}<a class="link" href=${docs('guides/sign-in.md')} target="_blank" rel="noreferrer">set up sign-in</a>.</p>
		${error && html`<${ErrorBanner} title="Cannot list the API tokens." error=${error} />`}
		<${Field} label="Give access to" help="The next step shows the servers and tools, where you can add more.">${(attributes) => html`<${Select} ...${attributes} options=${options} value=${name} onChange=${setName} />`}<//>
		<div><button type="button" class="link" onClick=${openGrant}>Create a grant instead</button> for a user or group of a provider that you will add.</div>
		<${CloseButton} label="Cancel"><button type="button" class="btn primary" onClick=${next}>Continue</button><//>
	<//>`;
}
