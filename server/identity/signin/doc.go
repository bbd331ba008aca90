// Package signin signs a browser in at an identity provider, on the admin port and on the MCP port.
//
// Call [Flow.Begin] to get the provider's URL, and [Flow.Finish] when the browser returns. The
// state of an attempt is in a sealed cookie, so the browser can return to any node. [Cookies]
// stores the state of other browser flows in the same way.
package signin
