// The errors and denials of the last minute. They are separate from cluster health, which they do not affect.
import { html } from '../lib/html.js';
import { may } from '../lib/api.js';
import { addressOf } from '../lib/list.js';
import { State } from '../lib/ui.js';
import { denialText, errorsOf } from '../lib/use.js';
import { number, plain, plural } from '../lib/words.js';

const maxServers = 5;

/** @param {{of: API.Numbers}} props */
export const Signals = ({ of }) => html`<div class="columns"><${Errors} of=${of.servers} /><${Denials} of=${of.denials} /></div>`;

/** @param {API.UseNumbers[]} list @param {(use: API.UseNumbers) => number} count */
const total = (list, count) => list.reduce((sum, use) => sum + count(use), 0);

/** @param {{of: API.UseNumbers[]}} props the servers */
function Errors({ of }) {
	const failing = of.filter(errorsOf).sort((a, b) => errorsOf(b) - errorsOf(a));
	const sent = (/** @type {API.UseNumbers} */ server) => server.calls - server.denied;
	const named = (/** @type {API.UseNumbers} */ { name }) => (name === '_other' ? 'Other servers'
		: may('upstreams.show') ? html`<a href="#/servers/${encodeURIComponent(name)}">${plain(name)}</a>` : plain(name));
	return html`<section class="health ${failing.length ? 'bad' : ''}" aria-label="Upstream errors"><h2>Upstream errors</h2>
		<p>${failing.length ? html`<${State} is="bad">${number(total(of, errorsOf))} of ${plural(total(of, sent), 'request')} failed in the last minute<//>`
			: total(of, sent) ? `None in ${plural(total(of, sent), 'request')} in the last minute` : 'No server was called in the last minute'}</p>
		${failing.length > 0 && html`<ul>${failing.slice(0, maxServers).map((s) => html`<li>${named(s)}: ${number(errorsOf(s))} of ${number(sent(s))}</li>`)}
			${failing.length > maxServers && html`<li>${plural(failing.length - maxServers, 'more server')}</li>`}</ul>`}</section>`;
}

/** @param {{of: API.UseNumbers[]}} props the reasons */
function Denials({ of }) {
	return html`<section class="health ${of.length ? 'deny' : ''}" aria-label="Denials"><h2>Denials</h2>
		${of.length ? html`<p><${State} is="deny">${plural(total(of, (d) => d.calls), 'request')} denied in the last minute<//></p>
			<ul>${of.map((d) => html`<li>${number(d.calls)}: ${plain(denialText(d.name))}</li>`)}</ul>
			${may('audit.read') && html`<p><a href=${addressOf('audit', { outcome: 'refused' })}>View events</a></p>`}`
			: html`<p>None in the last minute</p>`}</section>`;
}
