// Package demux matches the messages on one stream to the calls and listeners that share it. Stdio,
// TCP, WebSocket and HTTP+SSE sessions each have such a stream.
//
// Call [New] for each stream. Its reader passes every message to [Mux.Dispatch], which never
// blocks, and finally calls [Mux.End]. A call uses [Mux.Register] before it sends its request, and
// then [Mux.Await] and [Mux.Unregister]. [Mux.Listen] receives the messages that belong to no call.
package demux
