// Descriptions of guardrails and their decisions.
import { plain } from './format.js';

/** checkOf returns the type of a guardrail's check. @param {any} spec */
export const checkOf = (spec) => (spec.detect || spec.patterns ? 'detect' : spec.max_size ? 'size' : ['webhook', 'authzen', 'taint'].find((key) => spec[key]) ?? 'none');

/** @type {Record<string, string>} */
const actions = { block: 'Block', redact: 'Redact', truncate: 'Truncate', approve: 'Require approval', once: 'Run once', repeat: 'Repeat, not sent', change: 'Change', taint: 'Taint', error: 'Check failed' };

/** actionText returns the label of an action. @param {string} action */
export const actionText = (action) => actions[action] ?? plain(action);

/** decisionText describes what a guardrail did, as in "secrets: Redact (results, github-pat, 2 matches)". @param {any} d */
export const decisionText = (d) => plain(`${d.guardrail}: ${actionText(d.action)} (${[d.in, d.detector, d.count > 1 && `${d.count} matches`, d.observed && 'observed only'].filter(Boolean).join(', ')})`);
