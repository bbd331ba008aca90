// Package stdiobridge implements a local stdio MCP server that is a client of the cluster. [Run]
// forwards one MCP client's messages between standard input and output and a gateway endpoint on
// any available node.
//
// Most clients never reopen a session or switch addresses. A bridge over [HTTP] handles node
// failures for them:
//   - A request is sent to the next node if it did not reach the previous node, or if that node
//     rejected it because it was overloaded or shutting down.
//   - An interrupted response stream is resumed on another node after the last event received.
//   - A lost legacy-era session is reopened with the client's original parameters, subscriptions
//     and log level, and the client is notified that lists and resources may have changed. The
//     modern era has no sessions, but an interrupted subscription is restored in the same way.
//   - A request that may have been executed is retried only if its method is safe to repeat.
//     Otherwise the client receives an error stating that the outcome is unknown. Every request
//     gets a response.
//   - A request that the client has canceled is never sent or retried.
//
// Over any other transport from server/base/pipe, the bridge has one connection to one node and exits
// when that connection closes.
//
// Messages are forwarded unchanged, and eras and sessions are left to the gateway wherever
// possible. A bridge runs until its input ends.
package stdiobridge
