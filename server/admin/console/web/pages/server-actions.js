// The status badge and the actions of a server.
import { html } from '../lib/html.js';
import { call, path } from '../lib/api.js';
import { callsHref } from '../lib/calls.js';
import { command, plain } from '../lib/format.js';
import { filterHref, route } from '../lib/route.js';
import { inClients, statusOf } from '../lib/servers.js';
import { removeAction } from '../kinds/actions.js';
import { Login } from '../kinds/server-login.js';
import { Test } from '../kinds/server-test.js';
import { copyAction } from '../ui/actions.js';
import { Badge } from '../ui/basics.js';
import { endpointOf } from '../ui/connect.js';
import { confirm, openDialog } from '../ui/dialog.js';

/** @typedef {import('../ui/actions.js').Action} Action */

/** @param {{server: API.Upstream}} props */
export function ServerBadge({ server }) {
	const { tone, icon, label, reason } = statusOf(server);
	return html`<${Badge} tone=${tone} icon=${icon} title=${reason && plain(reason)}>${label}<//>`;
}

/** @param {API.Upstream} u @returns {Action | false} */
export const testAction = (u) => !u.disabled && !inClients(u) && { label: 'Test connection', icon: 'play', needs: 'upstreams.test', run: () => openDialog(Test, { name: u.alias }) };

/** @param {API.Upstream} u @returns {Action | undefined} */
export const loginAction = (u) => u.login && { label: 'Sign in', icon: 'key', needs: 'credentials.put', run: () => openDialog(Login, { server: u.alias, mode: u.login.mode }) };

/** otherActions returns the actions that are always in a menu. @param {API.Upstream} u @returns {(Action | false)[]} */
export function otherActions(u) {
	const name = u.alias;
	const address = path`/v1/upstreams/${name}`;
	const verb = u.disabled ? 'Enable' : 'Disable';
	return [
		!inClients(u) && endpointOf(name) && copyAction('endpoint', endpointOf(name)),
		{ label: 'View calls', icon: 'calls', needs: 'audit.read', href: callsHref({ server: name }) },
		{ label: 'View audit events', icon: 'audit', needs: 'audit.read', href: filterHref('audit', { resource: `server/${name}` }) },
		u.transport === 'stdio' && !u.disabled && { label: 'Restart', icon: 'session', needs: 'upstreams.restart', run: () => confirm({
			title: `Restart server ${name}?`, text: 'Its processes are replaced.', button: 'Restart server', done: `Server ${name} is restarting.`,
			command: command('mcpraft', 'upstreams', 'restart', name), run: () => call('POST', path`/v1/upstreams/${name}/restart`),
		}) },
		{ label: verb, icon: u.disabled ? 'ok' : 'off', needs: 'upstreams.put', run: () => confirm({
			title: `${verb} server ${name}?`, text: u.disabled && 'Clients can use its tools again.', button: `${verb} server`,
			request: { method: 'PATCH', route: address, body: { disabled: !u.disabled } },
			command: command('mcpraft', 'upstreams', verb.toLowerCase(), name), done: `Server ${name} ${verb.toLowerCase()}d.`,
		}) },
		removeAction('upstream', name, {
			command: command('mcpraft', 'upstreams', 'rm', name),
			request: { method: 'DELETE', route: `${address}?credentials=true`, revision: u.revision },
			leave() {
				if (route.get().path[1] === name) location.hash = '#/servers';
			},
		}),
	];
}
