// The pages for a user who is not signed in, or who has no role.
import { html, useEffect, useState } from '../lib/html.js';
import { nodeURL, path, sessionError, signIn, signOut } from '../lib/api.js';
import { useData } from '../lib/data.js';
import { command, plain } from '../lib/format.js';
import { useStore } from '../lib/store.js';
import { Card, Code } from '../ui/basics.js';
import { useSubmit } from '../ui/dialog.js';
import { Field, Input } from '../ui/inputs.js';
import { ErrorBanner } from '../ui/page.js';

const returnKey = 'mcpraft-console-return';

/** takeReturnLink returns the location from which this tab left for the identity provider, and clears it. */
export function takeReturnLink() {
	const link = sessionStorage.getItem(returnKey);
	sessionStorage.removeItem(returnKey);
	return link || '#/';
}

/** Solo is a page without navigation. @param {{title: string, children: any}} props */
export function Solo({ title, children }) {
	useEffect(() => void (document.title = `${title} · mcpraft`), [title]);
	return html`<main class="solo" id="content"><span class="brand"><svg aria-hidden="true"><use href="#i-mark" /></svg>mcpraft</span>
		<${Card}><div class="stack pad"><h1>${title}</h1>${children}</div><//></main>`;
}

/** @param {{error: import('../lib/api.js').APIError | null}} props error is from the first attempt to resume a session */
export function SignIn({ error: first }) {
	const [token, setToken] = useState('');
	const { busy, error, submit } = useSubmit();
	const logins = useData('/console/logins');
	const ended = useStore(sessionError);
	const failure = error ?? first ?? logins.error;
	return html`<${Solo} title="Sign in">
		${failure ? html`<${ErrorBanner} title="Cannot sign in." error=${failure} />`
			: ended && html`<${ErrorBanner} title="You were signed out." error=${{ message: ended.message, hint: ended.code === 'unavailable' ? ended.hint : 'Sign in again to return to your page.' }} />`}
		${logins.data?.issuers.map((name) => html`<a class="btn" href=${nodeURL(path`/console/login/${name}`)} onClick=${() => sessionStorage.setItem(returnKey, location.hash)}>Sign in with ${plain(name)}</a>`)}
		<form class="stack" onSubmit=${(e) => (e.preventDefault(), submit(() => signIn({ token })))}>
			<${Field} label="API token">${(attributes) => html`<${Input} ...${attributes} type="password" autocomplete="current-password" required autofocus value=${token} onChange=${setToken} />`}<//>
			<button class="btn primary" disabled=${busy}>Sign in</button>
		</form>
		<small>If the CLI works on this machine, <code>mcpraft console</code> signs you in, and <code>mcpraft token show</code> prints your token.</small>
	<//>`;
}

/** @param {{user: API.Me}} props */
export const NoRole = ({ user }) => html`<${Solo} title="Permission required">
	<p>You are signed in as <code>${plain(user.subject)}</code>, but none of your roles allows a console page. You do not need the console to use MCP servers.</p>
	<p>If you operate this gateway, an administrator can let you read its configuration, sessions and server logs:</p>
	<${Code} text=${user.subject.startsWith('token/') ? command('mcpraft', 'token', 'roles', user.subject.slice(6), '--add', 'viewer') : command('mcpraft', 'auth', 'grant', 'viewer', user.subject)} />
	<button type="button" class="btn" onClick=${signOut}>Sign out</button>
<//>`;
