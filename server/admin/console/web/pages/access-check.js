// The access check, which explains whether a subject has a permission.
import { html, useState } from '../lib/html.js';
import { somebody } from '../lib/access.js';
import { call, me } from '../lib/api.js';
import { command, plain, sentence } from '../lib/format.js';
import { parseSubject, withNames } from '../lib/names.js';
import { useQuery } from '../lib/route.js';
import { resources, subjects } from '../lib/sources.js';
import { Banner, Card, Code, Facts } from '../ui/basics.js';
import { useSubmit } from '../ui/dialog.js';
import { Field, Input } from '../ui/inputs.js';
import { ErrorBanner } from '../ui/page.js';
import { Picker } from '../ui/picker.js';
import { Groups, Standing } from '../ui/provisioning.js';
import { VerdictBanner } from '../ui/verdict.js';

const sources = { subject: subjects('group', 'user', 'token'), on: resources(), group: subjects('group') };

/** Result starts with the verdict on a real call, if the node has one, because the roles are only one step. @param {{of: API.Explanation}} props */
function Result({ of: { allowed, why, verdict: v } }) {
	const roles = `${withNames(why)}.`;
	if (v?.why && !['denied', 'virtual only'].includes(v.state)) {
		return html`<${VerdictBanner} of=${v} title=${v.callable ? 'Depends on the call:' : 'Unavailable:'} /><p><b>${allowed ? 'Allowed' : 'Not allowed'} by the roles:</b> ${roles}</p>`;
	}
	const ok = v?.callable ?? allowed;
	return html`<${Banner} role="status" tone=${ok ? 'ok' : 'deny'} title=${ok ? 'Allowed:' : 'Denied:'}>${roles}<//>`;
}

export function Check() {
	const [values, setValues] = useState({ subject: useQuery().as ?? '', group: '', permission: 'tools.call', on: useQuery().on ?? '' });
	const [checked, setChecked] = useState(null);
	const result = checked?.values === values && checked.result; // a late response can belong to other values
	const { busy, error, errors, submit } = useSubmit(values);
	const [subject, group, permission, on] = Object.values(values).map((value) => value.trim());
	const onSubmit = (/** @type {Event} */ e) => {
		e.preventDefault();
		setChecked(null);
		submit(async () => setChecked({ values, result: await call('POST', '/v1/access/explain', { body: { permission, on: on || undefined, as: somebody(subject, group) } }) }));
	};
	const change = (/** @type {string} */ key, /** @type {string} */ value) => setValues({ ...values, [key]: value });
	const field = (/** @type {string} */ key, /** @type {string} */ label, /** @type {object} */ attributes) => html`<${Field} label=${label} error=${errors[key]} optional=${key !== 'permission'}>
		${(a) => (sources[key] ? html`<${Picker} ...${a} ...${attributes} label=${label} source=${sources[key]} single values=${[values[key]].filter(Boolean)} onChange=${([value = '']) => change(key, value)} />`
			: html`<${Input} ...${a} ...${attributes} value=${values[key]} onChange=${(value) => change(key, value)} />`)}<//>`;
	return html`<${Card} title="Check access"><form class="stack pad" onSubmit=${onSubmit}>
		<div class="cols even">
			${field('subject', 'Person, group or token', { placeholder: group ? 'Any member' : 'You' })}${field('on', 'Server or tool', { placeholder: 'Any' })}
			${field('permission', 'Permission', { required: true, list: 'permissions' })}${field('group', 'As a member of the group', { placeholder: 'Group' })}
		</div>
		<datalist id="permissions">${['tools.call', 'prompts.get', 'resources.read', ...me.get().may].map((p) => html`<option value=${p} />`)}</datalist>
		<${Code} text=${command('mcpraft', 'auth', 'can-i', permission, on, ...(subject ? ['--as', subject] : []), ...(group ? ['--group', group] : []))} />
		<div class="row"><button class="btn primary" disabled=${busy}>Check access</button></div>
		${error && html`<${ErrorBanner} error=${error} />`}
		${result?.warning && html`<${Banner} tone="warn" title="Warning:">${plain(result.warning)}<//>`}
		${result && html`<${Result} of=${result} />
			${result.provisioning && html`${!result.provisioning.denied && html`<${Standing} of=${result.provisioning} />`}<${Facts} of=${[
				['Directory', sentence(result.provisioning.state)], ['Groups', html`<${Groups} issuer=${parseSubject(result.who).issuer} of=${result.provisioning} />`],
			]} />`}
			${result.next?.length > 0 && html`<div class="field"><span>To allow it, run ${result.next.length === 1 ? 'this command' : 'one of these commands'}</span>${result.next.map((text) => html`<${Code} label="fix" text=${text} />`)}</div>`}`}
	</form><//>`;
}
