// The rules that fix the arguments and hints of a server's tools.
import { html } from '../lib/html.js';
import { APIError, call, can } from '../lib/api.js';
import { keepsDigits, parse } from '../lib/exact.js';
import { command, plain, plural } from '../lib/format.js';
import { inClients } from '../lib/servers.js';
import { ownerOf } from '../kinds/actions.js';
import { invalidField } from '../kinds/field-errors.js';
import { Button } from '../ui/actions.js';
import { Card } from '../ui/basics.js';
import { confirm } from '../ui/dialog.js';
import { Table } from '../ui/table.js';

const hints = { '': 'As the server declares', read_only: 'Read-only', destructive: 'Destructive' };
const send = (/** @type {object} */ body) => call('POST', '/v1/tools/overrides', { body });

/** requestOf converts the form. Its set is undefined unless the text is a JSON object whose numbers keep their digits. @param {string} alias @param {Record<string, string>} values */
function requestOf(alias, { tools, except, set, hint }) {
	const named = (/** @type {string} */ name) => (name.trim().startsWith(`${alias}__`) ? name.trim() : `tool/${alias}/${name.trim()}`);
	const request = { tools: named(tools), except: except.split(/[\s,]+/).filter(Boolean).map(named), hint, set: undefined };
	try {
		if (/^\s*(\{|$)/.test(set) && (keepsDigits || !/\d{16}/.test(set))) request.set = parse(set.trim() || '{}');
	} catch { /* the text is incomplete while the user types */ }
	return request;
}

/** add opens the form. An override that withholds tools or lifts a restriction has to be submitted twice. @param {string} alias */
function add(alias) {
	let warned = '';
	confirm({ title: `Override tools of ${alias}`, text: 'The gateway inserts fixed arguments into every call, and withholds a selected tool that lacks one. The override replaces any other for the same tools.', button: 'Save override', done: (r) => `The override is saved, and selects ${plural(r.tools, 'tool')}.`,
		fields: [{ name: 'tools', label: 'Tools', placeholder: 'get_*', help: 'A name, in which * matches any text.' }, { name: 'except', label: 'Except', optional: true, help: 'Names, separated by commas.' },
			{ name: 'set', label: 'Fixed arguments', optional: true, placeholder: '{"owner": "acme"}', help: 'A JSON object. The values are not secret.' },
			{ name: 'hint', label: 'Hint', optional: true, options: Object.entries(hints).map(([value, label]) => ({ value, label })) }],
		command(values) {
			const { tools, except, set, hint } = requestOf(alias, { ...values, tools: values.tools || 'NAME' });
			return command('mcpraft', 'tools', 'override', tools, ...except.flatMap((name) => ['--except', name]), ...Object.entries(set ?? {}).flatMap(([key, value]) => ['--set', `${key}:=${JSON.stringify(value)}`]), hint && `--${hint.replace('_', '-')}`);
		},
		async run(values) {
			const request = requestOf(alias, values);
			if (!request.set) throw invalidField('set', 'must be a JSON object, such as {"owner": "acme"}', keepsDigits ? '' : 'For a long number, use the command.');
			const plan = await send({ ...request, dry_run: true });
			const [withheld, lifted] = [plan.withheld, plan.lifted?.join(', ') ?? ''];
			if ((!withheld && !lifted) || warned === JSON.stringify(request)) return send(request);
			warned = JSON.stringify(request);
			if (!withheld) throw new APIError(`this override replaces another, and removes ${lifted}`, { hint: 'To remove them, save again. To retain them, enter them here too.' });
			throw new APIError(`this override withholds ${plural(withheld.length, 'tool')}: ${withheld.map((t) => `${t.name} (${t.reason})`).join(', ')}${lifted && `; it also removes ${lifted}`}`, { hint: 'To withhold them, save again. To leave them unrestricted, list them under Except.' });
		} });
}

/** Overrides lists one row for each pattern. @param {{server: API.Upstream}} props */
export function Overrides({ server: u }) {
	const rows = (u.overrides ?? []).flatMap((rule, i) => rule.tools.map((name) => ({ ...rule, name, id: `${i} ${name}`, of: `tool/${u.alias}/${name}` })));
	const editable = can('tools.override') && !ownerOf('upstream', u.alias) && !inClients(u) && u.transport !== 'rest';
	const remove = ({ name, of }) => [editable && { label: 'Remove override', icon: 'trash', run: () => confirm({ title: `Remove the override for ${name}?`,
		button: 'Remove override', danger: true, command: command('mcpraft', 'tools', 'override', of, '--remove'), request: { method: 'POST', route: '/v1/tools/overrides', body: { tools: of, remove: true } }, done: 'The override is removed.' }) }];
	return (editable || rows.length > 0) && html`<${Card} title="Overrides" aside=${editable && html`<${Button} action=${{ label: 'Add override', run: () => add(u.alias) }} />`}>
		${!rows.length ? html`<p class="pad muted">An override fixes an argument of tools, or corrects their hints.</p>` : html`<${Table} label="Overrides" items=${rows} id=${(r) => r.id} name=${(r) => `override ${r.name}`} actions=${remove} columns=${[
			{ title: 'Tools', style: 'text', cell: (r) => html`<code>${plain(r.name)}</code> ${r.except && html`<small>except ${plain(r.except.join(', '))}</small>`}` },
			{ title: 'Fixed arguments', style: 'text', cell: (r) => (r.set ? html`<code>${plain(JSON.stringify(r.set))}</code>` : '–') }, { title: 'Hint', cell: (r) => (r.hint ? hints[r.hint] : '–') },
		]} />`}<//>`;
}
