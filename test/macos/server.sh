#!/bin/sh
# A stdio MCP server with one tool, for setup.sh. It needs the absolute path of jq as its argument.
exec "$1" --unbuffered -c '
	select(has("id") and has("method")) | {jsonrpc, id} +
	if .method == "initialize" then
		{result: {protocolVersion: "2025-06-18", capabilities: {tools: {}}, serverInfo: {name: "tiny", version: "1"}}}
	elif .method == "tools/list" then
		{result: {tools: [{name: "hello", description: "Return a greeting.", inputSchema: {type: "object"}}]}}
	elif .method == "tools/call" then
		{result: {content: [{type: "text", text: "Hello, \(.params.arguments.name)"}]}}
	elif .method == "ping" then
		{result: {}}
	else
		{error: {code: -32601, message: "Method not found"}}
	end'
