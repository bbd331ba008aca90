// The page frame, and the loading, error and empty states.
import { Component, createContext, html, useContext, useEffect, useLayoutEffect, useRef, useState } from '../lib/html.js';
import { me } from '../lib/api.js';
import { apiText } from '../lib/cluster.js';
import { clock, command, number, plain } from '../lib/format.js';
import { href } from '../lib/route.js';
import { store } from '../lib/store.js';
import { Banner, Code, Icon } from './basics.js';

/** The title of the current page, for the breadcrumbs. */
export const pageTitle = store('');

/** Section provides the pages that share the current sidebar entry. */
export const Section = createContext(/** @type {{name: string, title: string}[]} */ ([]));

/** Page is the frame of every page. badge follows the title. @param {{title: string, description?: any, avatar?: any, badge?: any, actions?: any, children?: any}} props */
export function Page({ title, description, avatar, badge, actions, children }) {
	useLayoutEffect(() => {
		pageTitle.set(plain(title));
		document.title = `${plain(title)} · mcpraft`;
	}, [title]);
	const section = useContext(Section);
	const tab = section.length > 1 && section.find((p) => p.title === title); // the page of one object has no such tabs
	return html`<div class="head">
		${avatar && html`<span class="avatar large info wide" aria-hidden="true">${avatar}</span>`}
		<div class="grow"><div class="row wrap"><h1>${plain(title)}</h1>${badge}</div>${description && html`<p class="muted">${description}</p>`}</div>${actions}
	</div>${tab && html`<${Tabs} tabs=${section.map((p) => ({ ...p, href: href(p.name) }))} current=${tab.name} />`}${children}`;
}

/** Tabs links to the sections of a page. @param {{tabs: {name: string, title: string, href: string, count?: number}[], current: string}} props */
export function Tabs({ tabs, current }) {
	const ref = useRef(null);
	useLayoutEffect(() => { // a phone shows only some tabs
		const tab = ref.current.querySelector('[aria-current]');
		if (tab) ref.current.scrollLeft += tab.getBoundingClientRect().right - ref.current.getBoundingClientRect().right;
	}, [current]);
	return html`<nav class="tabs" aria-label="Sections" ref=${ref}>${tabs.map((t) =>
		html`<a href=${t.href} aria-current=${t.name === current ? 'page' : undefined}>${t.title}${t.count > 0 && html` <span class="count">${number(t.count)}</span>`}</a>`)}</nav>`;
}

/** Empty explains why there is no content. Put it in a card. @param {{icon?: string, tone?: string, title: string, actions?: any, command?: string, role?: string, children?: any}} props */
export const Empty = ({ icon, tone = '', title, actions, command, role, children }) => html`<div class="empty" role=${role}>
	${icon && html`<span class="avatar large ${tone}" aria-hidden="true"><${Icon} name=${icon} /></span>`}<h2>${title}</h2>
	${children && html`<p>${children}</p>`}${actions && html`<div class="row wrap">${actions}</div>`}${command && html`<${Code} text=${command} />`}
</div>`;

/** Loading shows skeletons after 200 ms, so that a fast response causes no flicker. */
export function Loading() {
	const [visible, setVisible] = useState(false);
	useEffect(() => {
		const timer = setTimeout(() => setVisible(true), 200);
		return () => clearTimeout(timer);
	}, []);
	return html`<div class="stack pad" role="status" aria-label="Loading">${visible && [1, 2, 3, 4].map(() => html`<div class="skeleton"></div>`)}</div>`;
}

/** @param {string} text */
const withPeriod = (text) => (/[.!?]$/.test(text) ? text : `${text}.`);

/** @param {{error: Partial<import('../lib/api.js').APIError>}} props */
const Reason = ({ error }) => html`${withPeriod(apiText(error.message))} ${error.hint && apiText(error.hint)} ${error.requestID && html`(request <code>${error.requestID}</code>)`}`;

/** ErrorBanner shows an error with its hint, and the output of a trial that failed. @param {{title?: string, error: Partial<import('../lib/api.js').APIError>, children?: any}} props */
export const ErrorBanner = ({ title, error, children }) => html`<${Banner} tone="bad" role="alert" title=${title}><${Reason} error=${error} /> ${children}<//>
	${error.details?.output && html`<${Code} label="output" text=${error.details.output} />`}`;

/** PermissionRequired names a permission that the user lacks. Put it in a card. @param {{operation: string}} props */
export const PermissionRequired = ({ operation }) => html`<${Empty} icon="lock" title="Permission required" command=${command('mcpraft', 'auth', 'can-i', operation, '--as', me.get()?.subject)}>
	This page requires <code>${operation}</code>. Ask an administrator for a role that includes it.<//>`;

/**
 * Loaded renders its child, a function, with the data. Without data, it shows the loading or error
 * state, in a new card unless inCard is set. Data from before an error stays visible.
 * @param {{of: import('../lib/data.js').Data<any>, what: string, inCard?: boolean, children?: (data: any) => any}} props what completes "Cannot load …"
 */
export function Loaded({ of, what, inCard, children }) {
	const { data, error, reload } = of;
	if (data) {
		const failed = error && error.code !== 'offline'; // the page has a banner for an unreachable node
		return html`${failed && html`<div class=${inCard ? 'pad' : ''}><${ErrorBanner} title="Cannot refresh ${what}." error=${error}>
			Data is from ${clock(of.at)}. <button type="button" class="link" onClick=${reload}>Retry</button><//></div>`}${children?.(data)}`;
	}
	const denied = error?.code === 'forbidden';
	const state = !error ? html`<${Loading} />`
		: html`<${Empty} role="alert" icon=${denied ? 'lock' : 'bad'} tone=${denied ? '' : 'bad'} title=${denied ? 'Permission required' : `Cannot load ${what}`}
			actions=${html`<button type="button" class="btn" onClick=${reload}>Retry</button>`}><${Reason} error=${error} /><//>`;
	return inCard ? state : html`<section class="card">${state}</section>`;
}

/** ErrorBoundary contains a rendering error, so that the navigation keeps working. */
export class ErrorBoundary extends Component {
	state = { error: null };

	/** @param {Error} error */
	componentDidCatch(error) {
		console.error(error);
		this.setState({ error });
	}

	/** @param {{children: any}} props */
	render({ children }) {
		const { error } = this.state;
		if (!error) return children;
		return html`<${ErrorBanner} title="Cannot display this page." error=${{ message: String(error.message), hint: 'The browser console has details.' }}>
			<button type="button" class="link" onClick=${() => this.setState({ error: null })}>Retry</button><//>`;
	}
}
