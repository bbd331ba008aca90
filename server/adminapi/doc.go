// Package adminapi defines version 1 of the admin API and provides its Go client.
//
// Create a [Client] with [New] or [NewStream], and call [Client.Close] when you are done.
//
// # Compatibility
//
// This package is the supported Go API of mcpraft. The other packages of the module can
// change in any release. Releases add names and fields, and do not
// remove them or change their meaning, so use field names in struct literals. Readers ignore
// unknown fields. [MaxOp] grows when a release adds an operation.
//
// # Errors
//
// [ErrorCode] returns the code of an error, such as [CodeNotFound]. [AsError] also returns its hint
// and retry advice.
//
// # Transports
//
// [Operations] lists every operation with its number on /v1/stream and its HTTP method and path
// (docs/api/openapi.yaml). Over HTTP, bodies are JSON with snake_case names, RFC 3339 times and
// durations in Go notation. The stream encodes the same structs as CBOR with integer keys
// (docs/format/stream.md). It multiplexes requests on one connection, and responses can arrive out
// of order. [New] returns a Client for HTTP and [NewStream] returns a Client for the stream. Both
// have the same methods.
//
// # Reads
//
// [ReadOptions] set the required consistency of a read, and [Info] reports the consistency that was
// provided. The default is linearizable for a single record and bounded staleness for a list.
//
// # Writes and retries
//
// A Client tries the next address if the request cannot have been applied: the connection could not
// be opened, or the node responded that it is not serving. Otherwise, once a request has been sent,
// the Client retries it only if it is a read or has an IdempotencyKey. Any other write fails with
// [CodeOutcomeUnknown]. If you retry a write that has neither an IdempotencyKey nor IfMatch, it may
// be applied twice.
package adminapi
