// The forms of rate limits, the firewall, and the audit and session settings.
import { get, path } from '../lib/api.js';
import { changes, requireUnchanged, saveAndRead, saveForm } from '../lib/patch.js';
import { subjects } from '../lib/sources.js';
import { withChoice } from './access.js';
import { cli, flag, misread, noCommand, sequence, withInput } from './cli.js';
import { picked, serversAndTools } from './pickers.js';

/** @type {import('./spec.js').Definition} */
export const limit = {
	initial: { window: '1m', per: ['user'] },
	fields: () => ({
		limit: {}, window: {}, per: {}, resources: serversAndTools(),
		subjects: { ...picked(subjects('group', 'user', 'token', 'everyone')), title: 'People and groups', description: '', placeholder: 'Everyone' },
		burst: { description: 'If set, a token bucket of this capacity replaces the fixed window.' },
		wait: { description: 'If set, a call over the limit waits up to this long for its turn. If its turn is later, it fails at once. At most 50s.' },
		when_unsure: { labels: { allow: 'Allow', refuse: 'Reject' }, widget: 'segments' },
	}),
	omit: () => ['algorithm'], // follows from burst, as in the CLI
	async load(name) {
		const stored = await get(path`/v1/limits/${name}`);
		return { ...withChoice(stored, 'resources'), burst: stored.algorithm === 'token_bucket' ? stored.burst || stored.limit : undefined };
	},
	save({ name, spec, old }) {
		// A new burst resets the algorithm, which the node then derives.
		const changesBurst = old && old.spec.burst !== spec.burst;
		const before = changesBurst ? { ...old, spec: { ...old.spec, algorithm: old.object.algorithm } } : old;
		return saveAndRead(path`/v1/limits/${name}`, { spec, old: before });
	},
	command({ name, spec, old }) {
		if (spec.resources?.some(misread)) return noCommand;
		// The command retains the fields that it does not name, and no flag clears these lists.
		const recreate = ['resources', 'subjects'].some((key) => old?.spec[key] && !spec[key]);
		const kept = recreate ? undefined : old?.spec;
		return sequence(recreate && cli(['limits', 'rm', name]), cli(['limits', 'put', name], flag('limit', spec.limit), flag('window', spec.window), flag('per', spec.per?.join() ?? (kept?.per && '')),
			flag('on', spec.resources), flag('for', spec.subjects), flag('burst', spec.burst ?? (kept?.burst && 0)), flag('wait', spec.wait ?? (kept?.wait && '0')), flag('failure-mode', spec.when_unsure)));
	},
};

/** @type {import('./spec.js').Definition} */
export const firewall = {
	load: () => get('/v1/firewall'),
	save: (draft) => saveForm('/v1/firewall', draft),
	command: ({ spec }) => withInput('mcpraft firewall put -', spec),
};

/** @type {import('./spec.js').Definition} */
export const audit = {
	fields: () => ({ calls: {}, keep_for: { mandatory: true }, keep_bytes: { mandatory: true, title: 'Size limit (MiB)', unit: 2 ** 20, description: 'For each node. At least 64; the default is 10240 (10 GiB).' }, when_full: { labels: { refuse: 'Reject requests', drop: 'Drop events' }, widget: 'segments' } }),
	load: () => get('/v1/settings/audit'),
	save: (draft) => saveForm('/v1/settings/audit', draft),
	command: ({ spec }) => withInput(cli(['audit', 'settings'], flag('calls', spec.calls), flag('max-age', spec.keep_for), flag('max-size', spec.keep_bytes && `${spec.keep_bytes}B`), flag('when-full', spec.when_full), flag('usage', spec.usage || 'default'), flag('rules', '-')), spec.rules ?? []),
};

/** @type {import('./spec.js').Definition} */
export const sessions = {
	fields: () => Object.fromEntries(['ttl', 'max_total', 'max_per_principal', 'cleanup_interval', 'tombstone_ttl'].map((key) => [key, { mandatory: true }])),
	load: () => get('/v1/settings/sessions'),
	async save(draft) {
		const { spec, old } = draft;
		requireUnchanged(old.object, await get('/v1/settings/sessions'), changes(old.spec, spec));
		return saveForm('/v1/settings/sessions', draft);
	},
	command: ({ spec }) => cli(['sessions', 'settings', 'set'], ...Object.entries(spec).map(([key, value]) => flag(key.replaceAll('_', '-'), value))),
};
