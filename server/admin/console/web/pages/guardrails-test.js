// The panel that evaluates the guardrails for a sample call.
import { html, useState } from '../lib/html.js';
import { somebody } from '../lib/access.js';
import { call } from '../lib/api.js';
import { plain, sentence } from '../lib/format.js';
import { decisionText } from '../lib/guardrails.js';
import { read } from '../lib/json.js';
import { Banner, Card, Code, Icon } from '../ui/basics.js';
import { useSubmit, Warnings } from '../ui/dialog.js';
import { Field, Input } from '../ui/inputs.js';
import { JSONEditor } from '../ui/json-editor.js';
import { ErrorBanner } from '../ui/page.js';
import { VerdictBanner } from '../ui/verdict.js';

/** @type {Record<string, [import('../ui/basics.js').Tone, string]>} */
const outcomes = { allowed: ['ok', 'Allowed.'], changed: ['info', 'Allowed with changes.'], held: ['warn', 'Held for approval.'], blocked: ['deny', 'Blocked.'] };

export function GuardrailTest() {
	const [values, setValues] = useState({ on: '', subject: '', group: '', taint: '', args: '', result: '' });
	const [tested, setTested] = useState(null);
	/** @type {API.GuardrailTest | false} */
	const test = tested?.values === values && tested.result; // a result belongs to the values that were tested
	const { busy, error, errors, submit } = useSubmit({ on: values.on, taint: values.taint, subject: values.subject, group: values.group });
	const bind = (/** @type {string} */ key) => (/** @type {string} */ value) => setValues({ ...values, [key]: value });
	const onSubmit = (/** @type {Event} */ e) => {
		e.preventDefault();
		const [on, subject, group, taint, args, result] = Object.values(values).map((value) => value.trim() || undefined);
		setTested(null);
		if (args && read(args).mark) return; // the editor shows the error
		const body = { on, as: somebody(subject, group), taints: taint && [taint], arguments: args && read(args).value, result: result && (read(result).value ?? result) };
		submit(async () => setTested({ values, result: await call('POST', '/v1/guardrail/test', { body }) }));
	};
	const field = (/** @type {string} */ key, /** @type {string} */ label, placeholder = '') => html`<${Field} label=${label} error=${errors[key]} optional=${key !== 'on'}>
		${(a) => html`<${Input} ...${a} required=${key === 'on'} placeholder=${placeholder} value=${values[key]} onChange=${bind(key)} />`}<//>`;
	return html`<${Card} title="Test"><form class="stack pad" onSubmit=${onSubmit}>
		<p class="muted">Evaluate the saved guardrails for a sample call. The test calls webhooks and AuthZEN endpoints, but not the tool.</p>
		<div class="cols even">
			${field('on', 'Tool', 'crm__search')}${field('taint', 'Assumed taint')}
			${field('subject', 'Caller', 'corp#alice or token/ci; you by default')}${field('group', 'Group of the caller')}
			<${JSONEditor} id="sample-arguments" label="Sample arguments (JSON)" rows=${3} allowEmpty schema=${{ type: 'object' }} text=${values.args} onChange=${bind('args')} />
			<${Field} label="Sample result (text or JSON)">${(a) => html`<textarea class="input mono sample" ...${a} spellcheck=${false} value=${values.result} onInput=${(e) => bind('result')(e.target.value)}></textarea>`}<//>
		</div>
		<div class="row"><button class="btn primary" disabled=${busy}><${Icon} name="play" />Run test</button></div>
		${error && html`<${ErrorBanner} title="Cannot run the test." error=${error} />`}
		${test && html`<${Warnings} of=${[test.warning]} />${!test.verdict.callable && html`<${VerdictBanner} of=${test.verdict} title="A real call fails:" />`}
			<${Banner} role="status" tone=${test.verdict.callable ? outcomes[test.outcome]?.[0] : 'info'} title="${test.verdict.callable ? '' : 'By the guardrails alone: '}${outcomes[test.outcome]?.[1]}">${plain(test.message)} In scope: ${test.in_scope?.join(', ') || 'no guardrails'}.<//>
			${test.errors?.map((text) => html`<${Banner} tone="warn">${sentence(text)}<//>`)}
			${test.decisions?.length > 0 && html`<div class="field"><span>Decisions</span><ul class="text">${test.decisions.map((d) => html`<li>${decisionText(d)}</li>`)}</ul></div>`}
			${[['arguments', 'The server receives'], ['result', 'The client receives']].map(([key, label]) =>
				test[key] && html`<div class="field"><span>${label}</span><${Code} label=${key} text=${JSON.stringify(test[key], null, 2)} /></div>`)}`}
	</form><//>`;
}
