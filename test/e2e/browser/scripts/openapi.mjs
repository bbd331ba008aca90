// Adds a REST API from a description. The form and its command must give the same configuration.
import assert from 'node:assert/strict';
import fs from 'node:fs';
import http from 'node:http';
import path from 'node:path';
import { once } from 'node:events';
import { api, click, code, finish, go, inspect, mcpraft, open, ready, roles, shell, signIn, step } from './harness.mjs';

const shop = http.createServer((_, response) => response.end()).listen(0, '127.0.0.1').unref();
await once(shop, 'listening');
const url = `http://127.0.0.1:${shop.address().port}/v2`;
const file = path.join(path.dirname(process.argv[2]), 'shop.yaml');
fs.writeFileSync(file, `openapi: 3.1.0
info: {title: Shop, version: "2.4"}
servers: [{url: "${url}"}]
paths:
  /orders/{id}:
    get: {operationId: getOrder, tags: ["<b>orders</b>"], parameters: [{name: X-Key, in: header, required: true}]}
    delete: {operationId: deleteOrder}
  /photo:
    put: {requestBody: {content: {image/png: {}}}}
`);

process.env.SECRET = 's3cret-s3cret';
const page = await open((await roles()).leader);
await signIn(page, ready().token);
const dialog = page.getByRole('dialog');
const field = (name) => dialog.locator(`[name="${name}"]`);

step('select operations');
await go(page, '#/servers');
await click(page, 'Add server');
await click(dialog, 'Add a REST API');
await field('name').fill('shop');
await field('upload').setInputFiles({ name: 'docs.html', mimeType: 'text/html', buffer: Buffer.from('<html>') });
await dialog.getByText('an HTML or XML page').waitFor();
await field('upload').setInputFiles(file);
await dialog.getByLabel('deleteOrder').uncheck();
await dialog.getByText('<b>orders</b>').waitFor();
await dialog.getByText('1 skipped operation').click();
await dialog.getByText('its body is a file').waitFor();
assert.equal(await field('url').inputValue(), '', 'the form uses the server of the description without consent');
await inspect(page, 'add-rest-api');
await click(dialog, 'Use this URL');
await field('auth').getByText('API key or header').click();
await field('header').fill('X-Key');
await field('secret').fill(process.env.SECRET);

step('save, and compare with the command');
const command = await code(dialog);
await click(dialog, 'Add server');
await page.locator('#editor').waitFor({ state: 'detached' });
const { operations } = await api('GET', '/v1/upstreams/shop');
assert.deepEqual(operations.map((o) => [o.name, Object.keys(o.arguments)]), [['getOrder', ['id']]]);
const byForm = (await api('GET', '/v1/export')).documents;
await go(page, '#/servers');
await mcpraft('upstreams', 'rm', 'shop');
await shell(`cd '${path.dirname(file)}' && ${command}`);
assert.deepEqual((await api('GET', '/v1/export')).documents, byForm);
await finish();
