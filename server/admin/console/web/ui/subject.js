// The subject and the expiry of a rule, in a list.
import { html } from '../lib/html.js';
import { describeSubject } from '../lib/names.js';
import { Badge, Icon, Time } from './basics.js';

/** Subject shows a name, with the exact subject in its title. children follow the name. @param {{of: string, children?: any}} props */
export function Subject({ of, children }) {
	const { label, detail, icon } = describeSubject(of);
	return html`<div class="row" title=${of}><span class="avatar wide"><${Icon} name=${icon} /></span><div><b><bdi>${label}</bdi></b> ${children}<small>${detail}</small></div></div>`;
}

/** hasExpired reports whether an optional time has passed. @param {string | undefined} time */
export const hasExpired = (time) => Date.parse(time) <= Date.now();

/** Expired marks a rule that no longer applies. @param {{at: string | undefined}} props */
export const Expired = ({ at }) => hasExpired(at) && html`<${Badge} tone="warn" icon="clock">Expired<//>`;

/** @param {{at: string | undefined}} props */
export const Expiry = ({ at }) => (at ? html`<${Time} at=${at} />` : 'Never');
