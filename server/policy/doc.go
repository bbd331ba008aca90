// Package policy decides whether a caller is allowed to connect and to make a call.
//
// A connection passes firewall. A call then passes access, ratelimit and guardrail, which can require an
// approval.
package policy
