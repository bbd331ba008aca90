// Connecting an account to a server. The provider's response returns to a second tab, which passes it to the dialog.
import { html, useEffect, useState } from '../lib/html.js';
import { APIError, call, nodeURL, path } from '../lib/api.js';
import { invalidate } from '../lib/data.js';
import { command, plain } from '../lib/format.js';
import { Solo } from '../shell/sign-in.js';
import { Code } from '../ui/basics.js';
import { CloseButton, closeDialog, Dialog, toast, useSubmit, Warnings } from '../ui/dialog.js';
import { Field, Input } from '../ui/inputs.js';
import { ErrorBanner } from '../ui/page.js';

const channelName = 'mcpraft-login';
const unusedPort = 65535; // the browser fails to connect, and shows the URL with the response

/** begin starts a login. If the gateway cannot redirect to this console's address, the result has manual set. @param {string} server @param {boolean} catalog */
async function begin(server, catalog) {
	const start = (/** @type {object} */ target) => call('POST', path`/v1/upstreams/${server}/login`, { body: { ...target, catalog } });
	const login = await start({ console: nodeURL('/console/').href }).catch(async (error) => {
		if (error.code !== 'invalid') throw error;
		return { ...(await start({ port: unusedPort })), manual: true };
	});
	if (login.url && !/^https?:\/\//i.test(login.url)) throw new APIError('the authorization URL of the provider is not an HTTP URL');
	return login;
}

/** Login is the dialog that connects the shared account, or the account that lists a server's tools. @param {{server: string, mode: string, notes?: string[]}} props notes are from the change that set up the login */
export function Login({ server, mode, notes }) {
	const catalog = mode !== 'shared';
	const [login, setLogin] = useState(null);
	const [text, setText] = useState('');
	const { busy, error, errors, submit } = useSubmit(login?.mode === 'key' ? { key: text } : {});
	const done = () => (invalidate(), closeDialog(), toast(`Account connected to ${server}.`));
	const start = () => submit(async () => {
		const started = await begin(server, catalog);
		if (started.mode === 'exchange') done();
		else setLogin(started);
	});
	const connect = (/** @type {object} */ body) => submit(async () => (await call('POST', path`/v1/upstreams/${server}/connection`, { body }), done()));
	useEffect(() => void start(), []);
	useEffect(() => {
		if (!login?.url) return;
		const channel = new BroadcastChannel(channelName);
		const stateOf = (/** @type {string} */ query) => new URLSearchParams(query).get('state');
		channel.onmessage = ({ data }) => stateOf(data) === stateOf(new URL(login.url).search) && connect({ attempt: login.attempt, response: data });
		return () => channel.close();
	}, [login]);
	const isKey = login?.mode === 'key';
	const onSubmit = (/** @type {Event} */ e) => {
		e.preventDefault();
		connect(isKey ? { key: text, catalog } : { attempt: login.attempt, response: text.trim().replace(/^[^?]*\?/, '') });
	};
	return html`<${Dialog} title="Sign in to ${server}"><form class="stack" onSubmit=${onSubmit}>
		<${Warnings} of=${notes} />
		<p>${catalog ? 'The gateway lists the tools with your account. Each user connects their own account for calls.' : 'All users of this server will share the account that you connect.'}</p>
		${login?.url && html`<a class="btn primary" href=${login.url} target="_blank" rel="noopener noreferrer">Sign in at ${plain(new URL(login.url).host)}</a>`}
		${(isKey || login?.manual) && html`<${Field} label=${isKey ? 'API key' : 'Final URL'} error=${errors.key} help=${!isKey && 'After you sign in, the new tab shows a connection error for 127.0.0.1. Paste the URL from its address bar.'}>
			${(attributes) => html`<${Input} ...${attributes} type="password" required value=${text} onChange=${setText} />`}<//>`}
		${error && html`<${ErrorBanner} title="Cannot sign in." error=${error}><button type="button" class="link" onClick=${start}>Retry</button><//>`}
		<${Code} text=${command('mcpraft', 'upstreams', 'login', server, catalog && '--catalog')} />
		<${CloseButton} label="Cancel">${(isKey || login?.manual) && html`<button class="btn primary" disabled=${busy}>Connect account</button>`}<//>
	</form><//>`;
}

/** LoginReturn is the page to which the gateway redirects the provider's response. */
export function LoginReturn() {
	useEffect(() => {
		new BroadcastChannel(channelName).postMessage(new URLSearchParams(location.hash.slice(1)).get('login'));
		history.replaceState(null, '', '#/'); // the response contains an authorization code
	}, []);
	return html`<${Solo} title="Return to the console"><p>You can close this tab. The tab in which you started the sign-in shows the result.</p><//>`;
}
