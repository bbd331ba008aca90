// Package mcp implements the messages of the Model Context Protocol. It stores JSON-RPC messages as
// their original bytes, and defines the names used by all protocol versions from 2024-11-05 to
// 2026-07-28.
//
// A [Message] is parsed once and relayed losslessly. [Parse] validates a whole message strictly,
// retains its bytes and records the positions of its parts. An edit splices one part into a copy
// and preserves unknown members. Only validated bytes are forwarded, so the gateway and the next
// recipient cannot interpret a message differently.
//
// The payload of a tool result is scanned only by Parse. Code that reads or edits the other members
// of a result uses [Message.ResultSummary].
//
// # Rules for callers
//
// Raw JSON passed to functions such as WithParams and Set must be one valid value: part of a parsed
// message, the bytes of an [Object], or the output of [Marshal] or [Quote]. Returned raw JSON
// aliases the message and must not be modified. A Message is immutable and safe for concurrent use.
//
// The package does not handle sessions. Of HTTP, it covers only the names and encoding of the
// headers that mirror parts of a message.
package mcp
