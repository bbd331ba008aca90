// Package calls decides how a client's message is admitted, routed, checked and sent.
//
// A message passes through frontend, router and dispatch, in that order. Only dispatch sends to an
// upstream.
package calls
