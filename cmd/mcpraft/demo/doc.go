// Package demo is a small MCP server. `mcpraft dev` registers it as the upstream "demo", so that
// there is something to call before anything is installed. It is also an example of a server built
// on the official Go SDK.
//
// [New] returns an http.Handler that serves Streamable HTTP for both eras on one URL. For protocol
// versions 2024-11-05 to 2025-11-25, it supports sessions, resumable event streams and
// server-to-client requests. For 2026-07-28, it is stateless and supports input_required results
// and subscriptions/listen.
//
// Its features are meant for exploration and tests: tools that add, echo, run slowly, ask the user,
// ask the model and count; notes that tools change and clients subscribe to; a clock; and prompts
// with completion.
//
// All state is in memory and bounded; see the constants. The server has no authentication, so it
// accepts only requests whose Host and Origin name this machine.
package demo
