// The control that uploads an OpenAPI description and selects its operations.
import { html, useState } from '../lib/html.js';
import { APIError, call } from '../lib/api.js';
import { plain, plural } from '../lib/format.js';
import { useSubmit } from '../ui/dialog.js';
import { Checkbox, Field, FilterBox } from '../ui/inputs.js';
import { ErrorBanner } from '../ui/page.js';

/** @typedef {{file: string, document: string, preview: API.Conversion, selected: string[]}} Upload */

const maxBytes = 4 << 20;
const maxPreselected = 40; // as in the CLI
const maxRows = 200;
const nameOf = (/** @type {API.ConvertedTool} */ tool) => String(tool.operation.name);

/** @param {File} file @returns {Promise<Upload>} */
async function upload(file) {
	if (file.size > maxBytes) throw new APIError('the file is larger than 4 MiB', { hint: 'Use the CLI: mcpraft upstreams add NAME --openapi FILE' });
	const document = await file.text();
	const preview = await call('POST', '/v1/openapi', { body: { document } });
	return { file: file.name, document, preview, selected: preview.tools.length > maxPreselected ? [] : preview.tools.map(nameOf) };
}

/** @param {import('./form.js').ControlProps & {values: any, setValues: (update: (values: any) => any) => void}} props */
export function OperationPicker({ property, value, path, form, values, setValues }) {
	const { busy, error, submit } = useSubmit();
	const set = (/** @type {object} */ changes) => setValues((current) => ({ ...current, ...changes })); // the user can type during a conversion
	const choose = (/** @type {File | undefined} */ file) => {
		set({ [path]: undefined });
		if (file) submit(async () => {
			const uploaded = await upload(file);
			const header = uploaded.preview.schemes.find((scheme) => scheme.kind === 'header')?.name; // applies if the user selects an API key
			setValues((current) => ({ ...current, [path]: uploaded, header: current.header || header }));
		});
	};
	return html`<${Field} label=${property.title} error=${form.errors[path] && 'Choose a file.'} help=${busy ? 'Converting…' : 'Swagger 2.0 or OpenAPI 3, as one JSON or YAML file of up to 4 MiB.'}>
			${(attributes) => html`<input ...${attributes} type="file" name=${path} disabled=${busy} onChange=${(e) => choose(e.target.files[0])} />`}<//>
		${error && html`<${ErrorBanner} title="Cannot use this file." error=${error} />`}
		${value && html`<${Operations} upload=${value} onChange=${(selected) => set({ [path]: { ...value, selected } })} />
			<${Suggestions} preview=${value.preview} values=${values} set=${set} />`}`;
}

/** @param {{upload: Upload, onChange: (selected: string[]) => void}} props */
function Operations({ upload: { preview: { tools, skipped }, selected }, onChange }) {
	const [filter, setFilter] = useState('');
	const chosen = new Set(selected);
	const matching = tools.filter((tool) => [nameOf(tool), tool.operation.request, tool.tags].join(' ').toLowerCase().includes(filter.trim().toLowerCase()));
	const tokens = tools.filter((tool) => chosen.has(nameOf(tool))).reduce((sum, tool) => sum + tool.tokens, 0);
	const select = (/** @type {API.ConvertedTool[]} */ some, /** @type {boolean} */ checked) => {
		onChange(tools.filter((tool) => (some.includes(tool) ? checked : chosen.has(nameOf(tool)))).map(nameOf));
	};
	const row = (/** @type {API.ConvertedTool} */ tool) => {
		const details = [tool.operation.request, ...(tool.tags ?? []), plural(tool.tokens, 'token'), ...(tool.warnings ?? [])];
		return html`<${Checkbox} key=${nameOf(tool)} label=${nameOf(tool)} help=${plain(details.join(' · '))} checked=${chosen.has(nameOf(tool))} onChange=${(checked) => select([tool], checked)} />`;
	};
	return html`<fieldset class="group stack"><legend>Operations</legend>
		<div class="row wrap" onKeyDown=${(e) => e.key === 'Enter' && e.target.type === 'search' && e.preventDefault()}>
			<${FilterBox} label="Filter by name, request or tag" value=${filter} onChange=${setFilter} />
			<button type="button" class="btn" onClick=${() => select(matching, true)}>Select ${filter ? 'matches' : 'all'}</button>
			<button type="button" class="btn" onClick=${() => select(matching, false)}>Clear</button>
		</div>
		<div class="operations">
			${matching.slice(0, maxRows).map(row)}
			${matching.length > maxRows && html`<small>Use the filter to see ${matching.length - maxRows} more.</small>`}
			${!matching.length && html`<small>No operation matches.</small>`}
		</div>
		<small role="status">${selected.length} of ${plural(tools.length, 'operation')} selected, about ${plural(tokens, 'token')} of model context.</small>
		${skipped.length > 0 && html`<details><summary>${plural(skipped.length, 'skipped operation')}</summary>
			<div class="operations" tabindex="0">${skipped.map((s) => html`<small><code>${plain(s.request)}</code>: ${plain(s.reason)}</small>`)}</div></details>`}
	</fieldset>`;
}

/**
 * Suggestions offers the description's URLs. They will receive credentials, so the user has to accept them.
 * @param {{preview: API.Conversion, values: any, set: (changes: object) => void}} props
 */
function Suggestions({ preview: { url, schemes }, values, set }) {
	const { authorize_url, token_url } = schemes.find((scheme) => scheme.kind === 'authorizationCode') ?? {};
	const needsEndpoints = ['personal', 'shared'].includes(values.auth) && !values.authorize_url;
	const offer = (/** @type {string} */ text, /** @type {string} */ action, /** @type {object} */ changes) => html`<small>
		${plain(text)} <button type="button" class="link" onClick=${() => set(changes)}>${action}</button></small>`;
	return [
		schemes.length > 0 && html`<small>Authentication in the description: ${plain(schemes.map((s) => [s.kind, s.name].join(' ').trim()).join(', '))}.</small>`,
		schemes.length > 0 && schemes.every((s) => ['query', 'basic'].includes(s.kind)) && html`<small>Create a credential of that type on the Credentials page, and select Stored credential here.</small>`,
		url && !values.url && offer(`The description's server is ${url}.`, 'Use this URL', { url }),
		needsEndpoints && authorize_url && token_url && offer(`Its OAuth endpoints are ${authorize_url} and ${token_url}.`, 'Use these endpoints', { authorize_url, token_url }),
	];
}
