// Package sse writes and reads server-sent events, the text/event-stream format of the HTML
// standard, section 9.2.
//
// [Append] encodes events and never lets a value escape its field. [Reader] parses them. It accepts
// all line endings, ignores what the standard says to ignore, buffers at most one event of a given
// size, and distinguishes a complete stream from a truncated one.
//
// The package does not depend on HTTP and does not interpret event data.
package sse
