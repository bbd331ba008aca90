// The form of a virtual server.
import { get, path } from '../lib/api.js';
import { saveForm } from '../lib/patch.js';
import { href } from '../lib/route.js';
import { resources } from '../lib/sources.js';
import { withInput } from './cli.js';
import { picked } from './pickers.js';

const serversAndTools = resources();

/** The tools of servers. An item cannot name a whole server or a virtual server. @type {import('../lib/sources.js').Source} */
const tools = {
	...serversAndTools,
	async search(text, signal) {
		const found = await serversAndTools.search(text, signal);
		const asTools = (/** @type {import('../lib/sources.js').Option} */ o) => ({ ...o, value: o.value.replace(/^server\/(.+)/, 'tool/$1/*') });
		return { ...found, options: found.options.filter((o) => o.note !== 'Virtual server').map(asTools) };
	},
};

/** @type {import('./spec.js').Definition} */
export const virtual = {
	nameHelp: 'Clients connect to /servers/NAME/mcp. Use up to 16 lowercase letters, digits and hyphens.',
	initial: { items: [{}] },
	fields: (_, { items: { items: item } }) => ({
		title: {}, instructions: { widget: 'multiline' },
		items: { items: { ...item, properties: { ...item.properties, of: { ...item.properties.of, ...picked(tools), description: 'Search, or type a pattern such as crm__search_* or prompt/crm/greeting.' } } } },
	}),
	load: (name) => get(path`/v1/virtuals/${name}`),
	save: (draft) => saveForm(path`/v1/virtuals/${draft.name}`, draft, { require_match: true }),
	command: ({ name, spec }) => withInput('mcpraft virtual put -', { name, ...spec }),
	saved: ({ name }) => void (location.hash = href('virtual', name)),
};
