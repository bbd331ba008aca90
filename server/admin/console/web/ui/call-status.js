// The status of a call.
import { html } from '../lib/html.js';
import { sentence } from '../lib/format.js';
import { Badge } from './basics.js';

/** @type {Record<string, import('./basics.js').Tone>} */
const tones = { ok: 'ok', denied: 'deny', failed: 'bad', 'tool error': 'bad', 'may have run': 'warn', 'no result': 'info', 'waiting for approval': 'info' };

/** @param {API.CallSummary} call */
export const toneOf = (call) => tones[call.status] ?? 'off';

/** CallStatus has no badge for a success, so that the other calls stand out. @param {{of: API.CallSummary}} props */
export const CallStatus = ({ of }) => (of.status === 'ok' ? html`<span class="muted">OK</span>` : html`<${Badge} tone=${toneOf(of)}>${sentence(of.status)}<//>`);
