// What a change would destroy or weaken. The node derives it, and every confirmation shows it in the same way.
import { html, useEffect, useState } from '../lib/html.js';
import { APIError, call } from '../lib/api.js';
import { apiText } from '../lib/cluster.js';
import { Banner } from './basics.js';
import { ErrorBanner, Loading } from './page.js';

/**
 * A ChangeRequest is one request that changes the configuration.
 * @typedef {object} ChangeRequest
 * @property {string} method
 * @property {string} route with its query
 * @property {unknown} [body]
 * @property {number} [revision] sets If-Match
 */

/**
 * An Outlook is what the node has said about a change.
 * @typedef {object} Outlook
 * @property {API.Consequence[]} [consequences]
 * @property {boolean} [loading]
 * @property {APIError} [rejection] the reason for which the change would fail
 * @property {APIError} [failure] the reason for which the node could not preview the change
 */

/** sendChange makes a change. @param {ChangeRequest} request @returns {Promise<any>} */
export const sendChange = ({ method, route, body, revision }) => call(method, route, { body, revision });

/** preview asks the node about a request. @param {ChangeRequest} request @returns {Promise<Outlook>} */
export async function preview({ method, route, body, revision }) {
	try {
		/** @type {API.Preview} */
		const { consequences, rejection } = await call('POST', '/v1/preview', { body: { method, path: route, body, if_match: revision } });
		return { consequences, rejection: rejection && new APIError(rejection.message, rejection) };
	} catch (error) {
		return { failure: error };
	}
}

/** usePreview asks the node about a request, and again when the request changes. @param {ChangeRequest | undefined} request @returns {Outlook} */
export function usePreview(request) {
	const key = request ? JSON.stringify(request) : '';
	const [latest, setLatest] = useState({ key: '', outlook: /** @type {Outlook} */ ({}) });
	useEffect(() => {
		let isCurrent = true;
		if (request) preview(request).then((outlook) => isCurrent && setLatest({ key, outlook }));
		return () => {
			isCurrent = false;
		};
	}, [key]);
	if (!request) return {};
	return latest.key === key ? latest.outlook : { loading: true };
}

/** Consequences shows what the node has said about a change. @param {{of: Outlook}} props */
export function Consequences({ of: { consequences = [], loading, rejection, failure } }) {
	if (loading) return html`<${Loading} />`;
	const sentenceOf = (/** @type {API.Consequence} */ consequence) => html`<${Banner} tone=${consequence.irreversible ? 'bad' : 'warn'}>${apiText(consequence.message)}.<//>`;
	return html`${consequences.length > 0 && html`<div class="stack" role="group" aria-label="Consequences">${consequences.map(sentenceOf)}</div>`}
		${rejection && html`<${ErrorBanner} title="The cluster would reject this change." error=${rejection} />`}
		${failure && html`<${ErrorBanner} title="Cannot show the consequences." error=${failure} />`}`;
}
