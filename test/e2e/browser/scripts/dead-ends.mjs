// Tests that no form or page offers a step that cannot work without an identity provider.
import assert from 'node:assert/strict';
import { callTool, choose, click, code, enter, finish, go, inspect, mcpraft, open, portal, ready, signIn, step } from './harness.mjs';

const { token, nodes: [node] } = ready();
const page = await open(node);
const dialog = page.getByRole('dialog');
await signIn(page, token);

/** create returns the secret of a new token, and leaves its dialog open. @param {string} name @param {string} user */
async function create(name, user) {
	await click(page, 'Create API token');
	await dialog.getByLabel('Name', { exact: true }).fill(name);
	await enter(dialog.locator('[name=holder]'), user);
	await enter(dialog.locator('[name="roles.0.on"]'), 'demo');
	await click(dialog, 'Create API token');
	return code(dialog, 'token');
}

step('offer the portal only for a token that it accepts');
await go(page, '#/access/tokens');
const zoe = await create('zoe-laptop', 'zoe');
await dialog.getByText('can sign in there').waitFor();
await click(dialog, 'Done');
await mcpraft('token', 'create', 'max');
await create('max-laptop', 'max');
await dialog.getByText('cannot use the portal').waitFor();
await click(dialog, 'Done');
await choose(page, 'max-laptop', 'Rotate');
await click(dialog, 'Rotate token');
await dialog.getByText('cannot sign in to the portal').waitFor();
assert.equal(await dialog.getByText('can sign in there').count(), 0);
await inspect(page, 'delegated-token');
await click(dialog, 'Done');

step('keep the last role of a token');
await choose(page, 'zoe-laptop', 'Edit roles');
await click(dialog, 'Remove role 1');
await click(dialog, 'Save changes');
await dialog.locator('[name=roles]').getByText('Keep at least one role').waitFor();
await page.keyboard.press('Escape');

step('say who can confirm before the guardrail is saved');
await go(page, '#/guardrails');
await click(page, 'Create guardrail');
await click(dialog, 'Confirm destructive tools');
await dialog.getByText('only in a client that supports elicitation').waitFor();
await inspect(page, 'confirmation-warning');
await dialog.getByLabel('Condition').fill('');
await click(dialog, 'Create guardrail');
await page.getByRole('row', { name: /^confirm-destructive/ }).waitFor();

step('send nobody to a button that is missing or fails');
const held = await callTool(`${node.mcp}/mcp`, `Bearer ${zoe}`, 'demo__echo', { text: 'x' });
assert.match(held, /supports elicitation/);
assert.doesNotMatch(held, /connections/);
await go(page, '#/approvals/a-1');
await page.getByText('You cannot allow this call.').waitFor();
assert.deepEqual(await page.getByRole('button', { name: /^(Allow|Deny)$/ }).allInnerTexts(), ['Deny']);
await inspect(page, 'approval-of-requester');
await (await portal(node, zoe, 'approvals/a-1')).getByText('An API token cannot confirm a call here').waitFor();

await finish();
