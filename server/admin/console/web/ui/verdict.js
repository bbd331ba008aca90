// The node's verdict on whether a caller can see and call a tool.
import { html } from '../lib/html.js';
import { sentence } from '../lib/format.js';
import { withNames } from '../lib/names.js';
import { Badge, Banner, Code } from './basics.js';

/** @param {API.Verdict} v @returns {import('./basics.js').Tone} */
const toneOf = (v) => ({ available: 'ok', conditional: 'info', 'virtual only': 'info', denied: 'deny', blocked: 'deny', held: 'warn', 'needs login': 'warn' }[v.state] ?? 'off');

/** @param {{of: API.Verdict}} props */
export const VerdictBadge = ({ of }) => html`<${Badge} tone=${toneOf(of)} title=${of.why && sentence(withNames(of.why))}>${of.state === 'needs login' ? 'Needs sign-in' : sentence(of.state)}<//>`;

/** VerdictBanner shows the reason and the next step. @param {{of: API.Verdict, title: string}} props */
export const VerdictBanner = ({ of, title }) => html`<${Banner} role="status" tone=${of.callable ? 'info' : toneOf(of) === 'deny' ? 'deny' : 'warn'} title=${title}>${withNames(of.why)}.<//>
	${of.next && html`<${Code} label="next step" text=${of.next} />`}`;
