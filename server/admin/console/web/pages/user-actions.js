// The actions that end a user's access.
import { html } from '../lib/html.js';
import { accessRequest, changeAccess } from '../lib/access.js';
import { APIError, call, path } from '../lib/api.js';
import { useData, useLoad } from '../lib/data.js';
import { command, plain, plural, principal, userID } from '../lib/format.js';
import { Facts } from '../ui/basics.js';
import { Confirm, confirm, Dialog, openDialog } from '../ui/dialog.js';
import { Loaded } from '../ui/page.js';

/** @typedef {import('../ui/actions.js').Action} Action */

const reasonField = { name: 'reason', label: 'Reason', optional: true };

/** @param {Record<string, string>} values */
const reasonFlag = (values) => (values.reason ? ['--reason', values.reason] : []);

/**
 * Previewed runs a change as a dry run, and then asks for the confirmation that describe returns.
 * @param {{title: string, route: string, body: object, describe: (preview: any) => import('../ui/dialog.js').Confirmation}} props
 */
function Previewed({ title, route, body, describe }) {
	const preview = useLoad(route, () => call('POST', route, { body: { ...body, dry_run: true } }));
	return preview.data ? html`<${Confirm} ...${describe(preview.data)} />` : html`<${Dialog} title=${title}><${Loaded} of=${preview} what="the preview" inCard /><//>`;
}

/** lines lists rules of one user, without the issuer that they share. @param {string[]} list */
const lines = (list) => list.length > 0 && list.map((text) => html`<div>${plain(text.replace(/\b(user|email):[^#]*#/, '$1 '))}</div>`);

/** discardCommands returns the command that deletes the homes of each of a user's IDs. @param {API.UserHome[]} homes */
export const discardCommands = (homes) => [...new Set(homes.map((home) => home.discard))];

/** @param {{upstream: string, node: string}[]} list */
const places = (list = []) => lines(list.map(({ upstream, node }) => `${upstream} on ${node}`));

/** @param {{of: API.Offboarded}} props */
const Removed = ({ of }) => html`<${Facts} of=${[
	['Ends', Object.entries({ 'sign-in': of.sign_ins, 'MCP session': of.sessions, task: of.tasks, approval: of.approvals }).flatMap(([noun, n]) => (n ? [plural(n, noun)] : [])).join(', ')],
	['Removes grants', lines(of.grants)],
	['Revokes tokens', of.tokens.join(', ')],
	['Disconnects', of.connections.join(', ')],
	['Stops tokens', of.stopped_tokens.length > 0 && `${of.stopped_tokens.join(', ')} (created for others; rotate a token to keep it working)`],
	['Stops processes', places(of.processes)],
	['Retains homes', of.homes && html`${places(of.homes)}${discardCommands(of.homes).map((text) => html`<small class="block">To delete them, run <code>${plain(text)}</code></small>`)}`],
	['Retains', lines((of.retained ?? []).map((r) => `${r.name} (${r.count}): ${r.retained}`))],
	['Remains in files', lines(of.managed)],
	['Needs attention', lines(of.warnings ?? [])],
]} />`;

/** @param {API.User} u @returns {Action} */
function offboardAction(u) {
	const user = userID(u.user);
	const title = `Offboard ${principal(u.user)}?`;
	const run = async (/** @type {Record<string, string>} */ { reason }) => {
		const { unfinished } = await call('POST', '/v1/users/offboard', { body: { user, reason: reason || undefined } });
		if (unfinished.length) throw new APIError(`The user has no access, but the cleanup is unfinished: ${unfinished.join('; ')}`, { hint: 'Offboard the user again to resume.' });
	};
	return { label: 'Offboard…', danger: true, needs: 'users.offboard', run: () => openDialog(Previewed, { title, route: '/v1/users/offboard', body: { user }, describe: (/** @type {API.Offboarded} */ preview) => ({
		title, text: 'The user is blocked, and all credentials and browser sessions end within a second.', details: html`<${Removed} of=${preview} />`,
		fields: [reasonField], typeName: u.owns_email ? u.email : u.user.subject, button: 'Offboard user', danger: true, done: 'User offboarded.', run,
		command: (/** @type {Record<string, string>} */ values) => command('mcpraft', 'users', 'offboard', user, ...reasonFlag(values)),
	}) }) };
}

/** userActions returns the actions for a user. @param {API.User} u @param {API.Block} [block] @returns {(Action | false)[]} */
export function userActions(u, block) {
	const user = userID(u.user);
	const isBlocked = !!block || u.state === 'blocked' || u.state === 'offboarded';
	const isDenied = u.provisioning?.denied; // only the identity provider can change that
	const signsIn = u.user.issuer !== 'mcpraft' && (!u.provisioning || !!u.first_seen);
	return [
		!isBlocked && !isDenied && signsIn && { label: 'End sessions', needs: 'signins.end', run: () => confirm({
			title: `Sign out ${principal(u.user)}?`, text: 'All clients and browser sessions of the user must sign in again. API tokens keep working.',
			button: 'End sessions', done: 'Sessions ended.', command: command('mcpraft', 'auth', 'sign-out', user), run: () => call('DELETE', '/v1/sign-ins', { query: { user } }),
		}) },
		!isBlocked && { label: 'Block', needs: 'access.change', run: () => confirm({
			title: `Block ${principal(u.user)}?`, text: 'All requests of the user are denied until you lift the block. It also stops the API tokens that the user created.',
			fields: [reasonField], button: 'Block user', danger: true, done: 'User blocked.', command: (values) => command('mcpraft', 'auth', 'block', user, ...reasonFlag(values)),
			run: ({ reason }) => changeAccess({ blocks: [{ subject: `user:${user}`, reason: reason || undefined }] }),
		}) },
		isBlocked && { label: 'Unblock', needs: 'access.change', run: () => openDialog(Unblock, { user: u, block }) },
		offboardAction(u),
	];
}

/** Unblock lifts the block of a user. A list of users lacks the block, which can name an address. @param {{user: API.User, block?: API.Block}} props */
function Unblock({ user: u, block }) {
	const user = userID(u.user);
	const title = `Unblock ${principal(u.user)}?`;
	const profile = useData(!block && '/v1/users/profile', { user });
	if (!block && !profile.data) return html`<${Dialog} title=${title}><${Loaded} of=${profile} what="the block" inCard /><//>`;
	const subject = (block ?? profile.data.block)?.subject ?? `user:${user}`;
	const text = u.provisioning?.denied ? 'This removes only the block. The user has no access until the identity provider activates the user.' : 'The roles of the user apply again after a new sign-in.';
	return html`<${Confirm} title=${title} text=${text} button="Unblock" done="Block removed."
		command=${command('mcpraft', 'auth', 'unblock', block?.subject ?? user)} request=${accessRequest({ remove: { blocks: [subject] } })} />`;
}

/** releaseAction takes the address of u from its owner. @param {API.User} u @returns {Action} */
export function releaseAction(u) {
	const address = `email:${u.user.issuer}#${u.email}`;
	const title = `Release ${plain(u.email)}?`;
	return { label: 'Release address…', needs: 'users.release', run: () => openDialog(Previewed, { title, route: '/v1/users/release', body: { address }, describe: (/** @type {API.ReleasedAddress} */ preview) => ({
		title, text: 'The rules that name the address apply to its new owner.',
		details: html`<${Facts} of=${[['From', principal(preview.from)], ['To', preview.to ? principal(preview.to) : 'The next user who presents it'], ['Rules', lines(preview.rules) || 'None']]} />
			${preview.removed && html`<${Removed} of=${preview.removed} />`}`,
		button: 'Release address', danger: true, done: 'Address released.', command: command('mcpraft', 'users', 'release', address), run: () => call('POST', '/v1/users/release', { body: { address } }),
	}) }) };
}

/** @param {API.SignIn} s @returns {Action} */
export const endSignInAction = (s) => ({ label: 'Sign out', needs: 'signins.end', run: () => confirm({
	title: `Sign out ${plain(s.client_name || s.client_id)}?`, text: 'The client loses access within a second. The user can sign it in again.', button: 'Sign out', done: 'Client signed out.',
	command: command('mcpraft', 'auth', 'sign-out', userID(s.user), '--id', s.id), run: () => call('DELETE', '/v1/sign-ins', { query: { user: userID(s.user), id: s.id } }),
}) });

/** @param {API.Token} t @returns {Action} */
export const revokeTokenAction = (t) => ({ label: 'Revoke', needs: 'tokens.revoke', run: () => confirm({
	title: `Revoke token ${t.name}?`, button: 'Revoke token', danger: true, done: 'Token revoked.',
	command: command('mcpraft', 'token', 'revoke', t.name), request: { method: 'DELETE', route: path`/v1/tokens/${t.name}` },
}) });
