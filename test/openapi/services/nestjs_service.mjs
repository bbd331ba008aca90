// A NestJS service with default settings. Usage: node nestjs_service.mjs PORT
// It applies decorators as functions, so that it needs no compiler.
import 'reflect-metadata';
import { appendFileSync } from 'node:fs';
import { Controller, Get, Module, Post, Redirect, Req, Sse, StreamableFile, UseInterceptors } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { FileInterceptor } from '@nestjs/platform-express';
import { ApiBody, ApiConsumes, ApiHeader, ApiParam, ApiQuery, DocumentBuilder, SwaggerModule } from '@nestjs/swagger';
import { interval, map } from 'rxjs';

/**
 * @typedef {object} Request The fields of an Express request that the handlers read.
 * @property {Record<string, string>} params
 * @property {Record<string, string | string[]>} query
 * @property {Record<string, string>} headers
 * @property {any} body
 * @property {{buffer: Buffer, originalname: string}} file
 */

/**
 * Appends a line to calls.jsonl in the working directory.
 * @param {string} handler
 * @param {Request} request
 * @param {unknown[]} tenants
 * @returns {{handler: string}}
 */
function record(handler, { params, query, body, file }, ...tenants) {
	const values = { params, query, body, file: file?.buffer.toString('base64'), name: file && Buffer.from(file.originalname, 'latin1').toString() };
	appendFileSync('calls.jsonl', JSON.stringify({ handler, tenants: tenants.flat(), values }) + '\n');
	return { handler };
}

class Shop {}

/**
 * Adds a decorated method to the controller.
 * @param {string} name
 * @param {MethodDecorator[]} decorators
 * @param {(request: Request) => unknown} handler
 */
function route(name, decorators, handler) {
	const method = { value: Object.defineProperty(handler, 'name', { value: name }), writable: true, configurable: true };
	Object.defineProperty(Shop.prototype, name, method);
	Req()(Shop.prototype, name, 0);
	Reflect.decorate(decorators, Shop.prototype, name, method);
}

/**
 * Returns the schema of an object whose properties are all required.
 * @param {Record<string, object>} properties
 * @returns {object}
 */
const object = (properties) => ({ type: 'object', properties, required: Object.keys(properties) });

const string = { type: 'string' };
const party = object({ name: string, tenantId: string });
const order = object({ customer: party, recipients: { type: 'array', items: party } });
const upload = object({ tenantId: string, file: { type: 'string', format: 'binary' } });
const filter = { type: 'object', properties: { TenantId: string, status: string } };
const name = ApiParam({ name: 'name', type: String });
const tenant = ApiQuery({ name: 'tenantId', type: String });

route('current', [Get('users/me')], (r) => record('GET /users/me', r));
route('user', [Get('users/:name'), name, tenant], (r) => record('GET /users/{name}', r, r.query.tenantId));
route('salary', [Get('users/:name/salary'), name], (r) => record('GET /users/{name}/salary', r));
route('report', [Get('users/:name/report'), name, ApiHeader({ name: 'TenantId' })], (r) => {
	record('GET /users/{name}/report', r, r.headers.tenantid);
	return new StreamableFile(Buffer.from('%PDF-1.4\n\xe2\xe3\xcf\xd3\n%%EOF\n', 'latin1'), { type: 'application/pdf' });
});
route('orders', [Get('orders'), ApiQuery({ name: 'filter', required: false, schema: filter })], (r) => record('GET /orders', r, r.query.TenantId));
route('create', [Post('orders'), ApiBody({ schema: order }), Redirect('/orders/1', 303)], (r) => {
	record('POST /orders', r, [r.body.customer, ...r.body.recipients].map((p) => p.tenantId));
});
route('upload', [Post('files'), ApiConsumes('multipart/form-data'), ApiBody({ schema: upload }), UseInterceptors(FileInterceptor('file'))], (r) =>
	record('POST /files', r, r.file && r.body.tenantId));
route('events', [Sse('events'), tenant], (r) => {
	record('GET /events', r, r.query.tenantId);
	return interval(200).pipe(map(() => ({ data: 'tick' })));
});

class App {}
Controller()(Shop);
Module({ controllers: [Shop] })(App);

const app = await NestFactory.create(App);
SwaggerModule.setup('api', app, SwaggerModule.createDocument(app, new DocumentBuilder().build()));
await app.listen(process.argv[2], '127.0.0.1');
