// Package auditsink exports audit events to a JSON lines file, standard output, syslog, an OpenTelemetry
// collector, S3 or a directory. Create [Sinks] with [New] and call [Sinks.Run].
//
// # Guarantees
//
//   - A sink receives each event at least once. A duplicate has the same ID.
//   - The exception is an event that an OTLP collector rejects while it accepts others. That event
//     is skipped, logged and counted as rejected.
//   - Each node sends the events of its own chains. Each sink's cursor is stored in the replicated
//     state. If a node is unavailable, the node with the copy of its chain resumes from the cursor.
//   - An unavailable sink is retried at least once a minute, and then receives the backlog. Events
//     that retention removed in the meantime are logged and counted as lost. A required sink holds
//     back retention (see [Sinks.Has]).
//   - Once an hour, each node also sends the heads of all chains. A party that does not control the
//     nodes can use these heads to detect tampering.
//
// The package does not depend on how events are produced or what they mean.
package auditsink
