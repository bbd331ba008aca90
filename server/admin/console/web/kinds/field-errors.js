// Errors about the fields of forms that differ from their requests.
import { APIError } from '../lib/api.js';

/** invalidField returns an error that marks a field of a form. @param {string} field @param {string} problem @param {string} [hint] */
export function invalidField(field, problem, hint) {
	return new APIError(`invalid ${field}: ${problem}`, { code: 'invalid', hint, details: { field, problem } });
}

/**
 * inFormFields awaits a request. If the request fails, it converts the paths of the invalid fields to those of the form.
 * @template T @param {Promise<T>} request @param {(path: string) => string} convert @returns {Promise<T>}
 */
export async function inFormFields(request, convert) {
	try {
		return await request;
	} catch (error) {
		for (const key of Object.keys(error.details ?? {})) {
			if (key.split('.')[0] === 'field') error.details[key] = convert(error.details[key]);
		}
		throw error;
	}
}
