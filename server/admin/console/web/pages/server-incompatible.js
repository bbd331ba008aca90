// The tools of a server whose input schemas model providers reject.
import { html } from '../lib/html.js';
import { command, number, plain, sentence } from '../lib/format.js';
import { changeServer } from '../lib/servers.js';
import { ownerOf } from '../kinds/actions.js';
import { Button } from '../ui/actions.js';
import { Badge, Card } from '../ui/basics.js';
import { confirm } from '../ui/dialog.js';

/** @param {API.Upstream} u @returns {import('../ui/actions.js').Action} */
const withholdAction = (u) => ({ label: 'Withhold these tools', needs: 'upstreams.put', run: () => confirm({
	title: `Withhold the incompatible tools of ${u.alias}?`, text: 'No client can list or call a tool while its schema is incompatible.', button: 'Withhold tools',
	command: command('mcpraft', 'upstreams', 'set', u.alias, '--withhold-incompatible'), done: 'The tools are withheld.',
	run: () => changeServer(u.alias, { withhold_incompatible: true }),
}) });

/** Incompatible lists each problem with its providers and its fix. @param {{server: API.Upstream}} props */
export function Incompatible({ server: u }) {
	const problems = u.catalogue?.incompatible;
	if (!problems) return null;
	const more = u.catalogue.incompatible_tools - new Set(problems.map((p) => p.name)).size;
	const effect = u.withhold_incompatible ? 'Clients do not see these tools. A tool returns when the server fixes its schema.'
		: 'One such tool can make the provider reject every request of a client. The setting withhold_incompatible hides them.';
	return html`<${Card} title="Incompatible tools" aside=${!u.withhold_incompatible && !ownerOf('upstream', u.alias) && html`<${Button} action=${withholdAction(u)} />`}
		footer=${html`<small>${effect} ${more > 0 && `${number(more)} more are not shown.`}</small>`}>
		<ul class="list">${problems.map((p) => html`<li key=${p.name + p.reason}><div class="text">
			<code>${plain(p.name)}</code> <${Badge} tone=${u.withhold_incompatible ? 'off' : 'warn'}>${u.withhold_incompatible ? 'Withheld' : 'Listed'}<//>
			<p>${sentence(p.reason)} is rejected by ${p.providers.join(', ')}.</p><small>Fix in the server: ${p.fix}</small>
		</div></li>`)}</ul><//>`;
}
