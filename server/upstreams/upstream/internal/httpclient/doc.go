// Package httpclient is the HTTP/1.1 client for one URL of an upstream. It does not depend on MCP.
// Unlike net/http, it reports whether a failed request left the node, and it does the I/O of most
// requests on the goroutine of the caller.
//
// Call [New] and then [Client.Send]. The caller closes the body of the response, or passes the
// response to a [Drainer]. Clients that share a [ConnLimit] stay within one connection limit.
//
// # Fast path
//
// A caller that expects a small, immediate response can avoid the cost of a context and a body:
//
//	conn := client.Start(req, deadline) // if conn is nil, nothing was sent: use Send
//	if res, ok := conn.Peek(); ok {
//		use(res.Body)
//		conn.Consume(res, req.Jar, req.URL)
//	} else {
//		req.Conn = conn // Send reads the response and does not write the request again
//		res, err := client.Send(ctx, req)
//	}
package httpclient
