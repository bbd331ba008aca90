// The form of a guardrail. The property check exists only in the form, and selects the fields that apply.
import { issuers } from '../lib/format.js';
import { checkOf } from '../lib/guardrails.js';
import { resources, subjects } from '../lib/sources.js';
import { picked, serversAndTools } from './pickers.js';

/** uses returns a condition that is true for some checks. @param {...string} checks */
const uses = (...checks) => (/** @type {any} */ v) => checks.includes(v.check);
const external = uses('webhook', 'authzen');
const approves = (/** @type {any} */ v) => v.check === 'webhook' || (v.check !== 'taint' && v.action === 'approve');
const notifies = (/** @type {any} */ v) => approves(v) && !!(v.notify || v.notify_url_credential || v.notify_credential);
const actionsOf = (/** @type {any} */ v) => ['block', ...({ detect: ['redact'], size: ['truncate'] }[v.check] ?? []), 'approve', ...(v.check === 'none' ? ['once'] : [])];

/** @type {Record<string, import('./spec.js').Property>} */
const fields = {
	on: { ...serversAndTools('*'), title: 'Applies to' },
	check: {
		title: 'Check', type: 'string', mandatory: true, enum: ['none', 'detect', 'size', 'webhook', 'authzen', 'taint'],
		labels: { none: 'None: act on every call in scope', detect: 'Detect secrets, personal data or patterns', size: 'Limit the size', webhook: 'Call a webhook', authzen: 'Call an AuthZEN endpoint', taint: 'None: taint the caller' },
	},
	detect: { when: uses('detect'), vary: (v) => ({ mandatory: !v.patterns?.some((line) => line.trim()) }), labels: { card: 'Card number', iban: 'IBAN', ssn: 'SSN', invisible: 'Invisible characters' } },
	patterns: { when: uses('detect') },
	max_size: { when: uses('size'), mandatory: true },
	webhook: { when: uses('webhook'), mandatory: true },
	authzen: { when: uses('authzen'), mandatory: true },
	credential: { when: external },
	qualified_ids: { when: uses('authzen') },
	may_change: { when: uses('webhook') },
	timeout: { when: external },
	action: {
		title: 'On a match', description: '', when: (v) => v.check !== 'taint', vary: (v) => ({ ...(v.check === 'none' && { title: 'On each call' }), enum: actionsOf(v), mandatory: !external(v), default: external(v) ? 'block' : undefined }),
		labels: { block: ['Block', 'Deny the call or withhold its result.'], redact: ['Redact', 'Replace each match.'], truncate: ['Truncate', 'Shorten the result.'], approve: ['Require approval', 'Hold the call until a person decides.'], once: ['Run once', 'Return the first result to identical calls.'] },
	},
	taint: { when: uses('taint'), mandatory: true, placeholder: 'untrusted' },
	for: {
		when: (v) => v.check === 'taint' || (v.check === 'none' && v.action === 'once'),
		vary: (v) => (v.check === 'taint'
			? { title: 'Taint duration', description: 'The minimum time that the taint lasts; empty means 1h.' }
			: { title: 'Window', description: 'How long after the first call an identical call is a repeat. At most 24h; empty means 10m.' }),
	},
	observe: {},
	in: { when: (v) => uses('detect', 'size', 'webhook')(v) && v.action !== 'approve' && !(v.check === 'size' && v.action === 'truncate'), description: 'The default is both for a webhook, and results otherwise.' },
	on_error: { when: uses('detect', 'webhook', 'authzen'), default: 'block', description: '' },


	by: { section: 'Approval', when: approves, default: 'others', description: 'To approve your own test call, select The requester. With an API token, the requester needs a client that supports elicitation.', widget: 'segments', labels: { others: 'Other people', self: 'The requester' } },
	approvals: { when: (v) => approves(v) && v.by !== 'self' },
	decide_within: { when: approves },
	use_within: { when: approves },
	notify: { when: approves },
	notify_url_credential: { when: approves },
	notify_credential: { when: approves },
	notify_format: { when: notifies, default: 'webhook', description: '' },
	notify_arguments: { when: notifies },
	except: { ...picked(resources()), section: 'Exceptions and conditions', description: '' },
	who: { ...picked(subjects('group', 'user', 'token', 'everyone')), title: 'People and groups', description: '', placeholder: 'Everyone' },
	when: {},
	description: {},
};

const presets = [
	{ label: 'Redact secrets', name: 'redact-secrets', values: { on: ['*'], check: 'detect', detect: ['secrets'], action: 'redact' } },
	{ label: 'Block card numbers', name: 'block-cards', values: { on: ['*'], check: 'detect', detect: ['card'], in: 'arguments', action: 'block' } },
	{ label: 'Confirm destructive tools', name: 'confirm-destructive', values: { on: ['*'], check: 'none', when: 'tool.destructive', action: 'approve', by: 'self' } },
	{ label: 'Make retries safe', name: 'safe-retries', values: { on: [], check: 'none', action: 'once', for: '10m' } },
	{ label: 'Truncate large results', name: 'truncate-results', values: { on: ['*'], check: 'size', max_size: '64KiB', action: 'truncate' } },
];

/** @param {import('./spec.js').Draft} draft @returns {import('./spec.js').Draft} */
function withoutCheck(draft) {
	const specOf = ({ check, ...spec }) => spec;
	const old = draft.old && { ...draft.old, spec: specOf(draft.old.spec) };
	return { ...draft, spec: specOf(draft.spec), old };
}

/** guardrail extends the generic definition of the kind. @param {import('./spec.js').Definition} generic @returns {import('./spec.js').Definition} */
export const guardrail = (generic) => ({
	initial: { check: 'none' },
	presets,
	fields: () => fields,
	warning: ({ spec }) => [
		spec.action === 'approve' && uses('detect', 'size')(spec) && 'Only calls that match the check wait for approval. To hold every call, set Check to None.',
		spec.by === 'self' && !issuers.size && "Without an identity provider, users can confirm only in a client that supports elicitation. Only a laptop's owner can confirm for them.",
	].filter(Boolean).join(' '),
	load: (name) => generic.load(name).then((stored) => ({ ...stored, check: checkOf(stored) })),
	save: (draft) => generic.save(withoutCheck(draft)),
	command: (draft) => generic.command(withoutCheck(draft)),
	documents: (draft) => [{ kind: 'guardrail', name: draft.name, spec: withoutCheck(draft).spec }],
});
