// The words that people see for the subjects and resource patterns of rules.
import { clientName, issuerName, issuers, names, plain } from './format.js';

/** @typedef {{label: string, detail?: string, icon: string}} Name detail distinguishes things with the same label */

/** parseSubject splits a subject in any form that the API accepts. kind is '' for other text. @param {string} text */
export function parseSubject(text) {
	const [, kind = '', issuer = '', name = ''] = /^(user|email|group|client):([^#]+)#(.+)$/s.exec(text) ?? /^(issuer):([^#]+)$/.exec(text) ?? /^(token)\/()(.+)$/.exec(text) ?? [];
	return { kind, issuer: issuers.get(issuer) ?? issuer, name };
}

/** unknownGroups is the entry with which a list of groups states that it is incomplete. */
export const unknownGroups = 'mcpraft:unknown-groups';

/** @param {string} issuer @param {string} name */
export const groupSubject = (issuer, name) => `group:${issuer}#${name}`;

/** shortSubject replaces the URL of an issuer with its configured name. @param {string} subject */
export function shortSubject(subject) {
	const { kind, issuer, name } = parseSubject(subject);
	return issuer ? `${kind}:${issuerName(issuer)}${name && `#${name}`}` : subject;
}

/** describeSubject names a subject. People choose their own names, so show the detail as well. @param {string} subject @returns {Name} */
export function describeSubject(subject) {
	const { kind, issuer, name } = parseSubject(subject);
	const provider = plain(issuerName(issuer));
	const known = plain(names.get(`${kind}:${issuer}#${name}`));
	if (subject === 'anyone') return { label: 'Anyone', detail: 'Every authenticated caller', icon: 'group' };
	if (kind === 'token') return { label: plain(name), detail: 'API token', icon: 'key' };
	if (kind === 'user' && issuer === 'mcpraft') return { label: plain(name), detail: 'API token holder', icon: 'user' };
	switch (kind) {
		case 'issuer':
			return { label: `Everyone at ${provider}`, icon: 'group' };
		case 'group':
			return { label: known ? known.slice(0, known.lastIndexOf(' (group:')) : plain(name), detail: `${known ? 'Directory group' : 'Group'} at ${provider}`, icon: 'group' };
		case 'client':
			return { label: clientName(name), detail: `Client at ${provider}`, icon: 'plug' };
		case 'email':
			return { label: plain(name), detail: `Address at ${provider}`, icon: 'user' };
		case 'user': {
			const [, label, detail] = /^(.*?) ?<(.+)>$/.exec(known) ?? /^(.*) \((.+)\)$/.exec(known) ?? ['', plain(name), `User ID at ${provider}`];
			return label ? { label, detail, icon: 'user' } : { label: detail, icon: 'user' };
		}
	}
	return { label: plain(subject), icon: 'edit' };
}

/** parseResource returns the server that a pattern selects, and the tool if it selects only tools. @param {string} pattern @returns {{server?: string, tool?: string}} */
export function parseResource(pattern) {
	const [, server, tool] = /^server\/([^/]+)$/.exec(pattern) ?? /^tool\/([^/]+)\/(.+)$/s.exec(pattern) ?? /^(?:tool\/)?([^/!]+?)__([^/]+)$/s.exec(pattern) ?? /^([a-z0-9-]+)$/.exec(pattern) ?? [];
	return { server, tool };
}

/** describeResource names a resource pattern. A pattern without a simpler name is its own label. @param {string} pattern @returns {Name} */
export function describeResource(pattern) {
	const { server, tool } = parseResource(pattern);
	if (pattern === '*' || pattern === 'server/*') return { label: 'All servers', icon: 'virtual' };
	if (!server) return { label: plain(pattern), icon: 'edit' };
	return tool ? { label: tool === '*' ? 'All tools' : plain(tool), detail: server === '*' ? 'any server' : plain(server), icon: 'tool' } : { label: plain(server), icon: 'server' };
}

/** resourcesText names a list of patterns. @param {string[] | undefined} patterns */
export const resourcesText = (patterns) => (patterns ?? []).map(describeResource).map(({ label, detail }) => (detail ? `${label} of ${detail}` : label)).join(', ');

/** coverageOf names the resources of a held role. The pattern * also covers tokens, rules and the cluster. @param {API.HeldRole} held */
export const coverageOf = ({ role, on }) => (on?.length && !on.includes('*') ? resourcesText(on) : role === 'user' ? 'All servers' : 'Everything in the role');

/** subjectsText names a list of subjects. @param {string[] | undefined} subjects */
export const subjectsText = (subjects) => (subjects ?? []).map(describeSubject).map(({ label, detail }) => (detail ? `${label} (${detail.replace(/^(Group|Directory|Client|Address|User|Every)(?= )/, (word) => word.toLowerCase())})` : label)).join(', ');

/** withNames replaces the people and groups in an explanation with their names. @param {string} text */
export const withNames = (text) => plain(text).replace(/\b(user|email|group):[^\s#]+#[^\s,;]+/g, (subject, kind) => `${kind === 'group' ? 'the group ' : ''}${describeSubject(subject).label}`);
