// The form of a virtual server.
import { call, get, path } from '../lib/api.js';
import { href } from '../lib/route.js';
import { withInput } from './cli.js';

/** @type {import('./spec.js').Definition} */
export const virtual = {
	nameHelp: 'Clients connect to /servers/NAME/mcp. Use up to 16 lowercase letters, digits and hyphens.',
	initial: { items: [{}] },
	fields: () => ({ title: {}, instructions: { widget: 'multiline' } }),
	load: (name) => get(path`/v1/virtuals/${name}`),
	save: ({ name, spec, old }) => call('PUT', path`/v1/virtuals/${name}`, { body: spec, revision: old?.revision }),
	command: ({ name, spec }) => withInput('mcpraft virtual put -', { name, ...spec }),
	saved: ({ name }) => void (location.hash = href('virtual', name)),
};
