// The name of an OAuth client.
import { html } from '../lib/html.js';
import { clientName, plain } from '../lib/format.js';

/** Client shows a client's name, which expands to its ID. @param {{id: string, label?: string}} props label is as in clientName */
export function Client({ id, label }) {
	const name = clientName(id, label);
	if (name === plain(id)) return name;
	const unverified = name !== clientName(id, '') && /^(dcr:|https:)/.test(id); // the operator has not declared the client
	return html`<details class="client"><summary><bdi>${name}</bdi>${unverified && html` <small>unverified name</small>`}</summary><code>${plain(id)}</code></details>`;
}
