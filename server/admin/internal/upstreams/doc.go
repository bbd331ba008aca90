// Package upstreams serves the admin operations on upstreams, their credentials, users' accounts
// and registry sources. Start with [Handlers.Routes].
package upstreams
