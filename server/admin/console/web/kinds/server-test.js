// Connection tests.
import { html, useEffect, useState } from '../lib/html.js';
import { call, get, path } from '../lib/api.js';
import { invalidate } from '../lib/data.js';
import { plain, plural, sentence } from '../lib/format.js';
import { settingsOf } from '../lib/servers.js';
import { Banner } from '../ui/basics.js';
import { CloseButton, Dialog } from '../ui/dialog.js';
import { ErrorBanner, Loading } from '../ui/page.js';

/** reportOf returns the report of a test, which applies until the address or credential in the form changes. @param {any} result @param {any} tested a spec @returns {import('./spec.js').Report} */
export const reportOf = (result, tested) => ({ spec }) => ['transport', 'url', 'credential', 'secret'].every((key) => spec[key] === tested[key])
	&& html`<${TestResult} result=${result} usesOAuth=${['personal', 'shared'].includes(spec.auth)} />`;

/** needsKey reports whether a server rejected a test for lack of a credential. @param {any} result */
export const needsKey = (result) => /HTTP 40[13]\b/.test(result.error ?? '');

/** TestResult shows the result of a connection test. @param {{result: any, usesOAuth?: boolean}} props */
function TestResult({ result, usesOAuth }) {
	if (result.needs_login) {
		return html`<${Banner} tone=${usesOAuth ? 'ok' : 'warn'} role="status" title="Server reachable.">It requires OAuth. ${usesOAuth ? 'You sign in after you save the server.' : 'Select an OAuth option under Authentication.'}<//>`;
	}
	if (needsKey(result)) return html`<${Banner} tone="warn" role="status" title="The server requires a valid credential.">${sentence(result.error)}. Enter a credential, and test again.<//>`;
	if (!result.ok) return html`<${ErrorBanner} title="Connection failed." error=${{ message: result.error, hint: result.hint }} />`;
	return html`<${Banner} tone="ok" role="status" title="Server reachable.">${plain([result.server_name, result.server_version].filter(Boolean).join(' ')).slice(0, 100) || 'It'} lists ${plural(result.tools, 'tool')} with protocol version ${plain(result.protocol_version)}.<//>`;
}

/** testServer tests a stored server. For a stdio server or a connected account, it refreshes the catalog instead. @param {string} name */
async function testServer(name) {
	const u = await get(path`/v1/upstreams/${name}`);
	if (u.transport === 'rest' || (u.transport !== 'stdio' && !u.login)) {
		const body = { ...(await settingsOf(u)), overrides: undefined };
		return call('POST', path`/v1/upstreams/${name}/test`, { body });
	}
	const catalog = await call('POST', path`/v1/upstreams/${name}/refresh`);
	return { ok: !catalog.error, error: catalog.error, tools: catalog.tools, protocol_version: catalog.protocol };
}

/** Test is the dialog that tests a stored server. @param {{name: string}} props */
export function Test({ name }) {
	const [content, setContent] = useState(null);
	useEffect(() => {
		testServer(name).then((result) => html`<${TestResult} result=${result} />`, (error) => html`<${ErrorBanner} title="Connection failed." error=${error} />`).then(setContent).finally(invalidate); // the result changes the server's status
	}, []);
	return html`<${Dialog} title="Test connection to ${name}">${content ?? html`<${Loading} />`}<${CloseButton} /><//>`;
}
