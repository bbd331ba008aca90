// The name of an OAuth client.
import { html } from '../lib/html.js';
import { clientName, plain } from '../lib/format.js';

/** isUnverified reports whether a client that the operator has not declared has chosen its name. @param {string} id @param {string} [label] */
export const isUnverified = (id = '', label) => clientName(id, label) !== clientName(id, '') && /^(dcr:|https:)/.test(id);

/** Client shows a client's name, which expands to its ID. @param {{id: string, label?: string}} props label is as in clientName */
export function Client({ id, label }) {
	const name = clientName(id, label);
	if (name === plain(id)) return name;
	return html`<details class="client"><summary><bdi>${name}</bdi>${isUnverified(id, label) && html` <small>unverified name</small>`}</summary><code>${plain(id)}</code></details>`;
}
