// The confirmations that a node asks for before it saves a form.
import { html, useState } from '../lib/html.js';
import { plain, sentence } from '../lib/format.js';
import { Banner } from '../ui/basics.js';
import { Checkbox } from '../ui/inputs.js';

/** The text of each confirmation, by the detail of the error that asks for it. */
const confirmations = {
	disconnects: { label: 'Allow disconnecting accounts', help: 'All users must connect their accounts again.' },
	moves: { label: 'Allow the new address or package to receive this data', help: 'Check its spelling first.' },
};

/** @typedef {{key: string, message: string, accepted: boolean}} Question */

/**
 * useConfirmations records the confirmations that the node asks for. They apply only to the content for which it asked.
 * @param {unknown} content the values of the form
 */
export function useConfirmations(content) {
	const subject = JSON.stringify(content);
	const [state, setState] = useState({ subject, questions: /** @type {Question[]} */ ([]) });
	const questions = state.subject === subject ? state.questions : [];
	const confirmed = questions.filter((question) => question.accepted).map((question) => question.key);

	/** asking runs a request. If its error asks for a confirmation, it shows that instead of throwing. @param {() => Promise<unknown>} run */
	async function asking(run) {
		try {
			await run();
		} catch (error) {
			const keys = Object.keys(confirmations).filter((key) => error.details?.[key] && !confirmed.includes(key));
			if (!keys.length) throw error;
			const earlier = questions.filter((question) => !keys.includes(question.key));
			const asked = keys.map((key) => ({ key, message: error.message, accepted: false }));
			setState({ subject, questions: [...earlier, ...asked] });
		}
	}

	const show = (/** @type {Question} */ question, /** @type {number} */ i) => {
		const onChange = (/** @type {boolean} */ accepted) => setState({ subject, questions: questions.with(i, { ...question, accepted }) });
		return html`<div class="stack" key=${question.key} data-invalid=${!question.accepted || undefined} tabindex="-1">
			<${Banner} tone="warn" role="alert" title="Confirm this change.">${sentence(plain(question.message))}.<//>
			<${Checkbox} ...${confirmations[question.key]} checked=${question.accepted} onChange=${onChange} />
		</div>`;
	};
	return { confirmed, asking, asked: questions.length, view: questions.map(show) };
}
