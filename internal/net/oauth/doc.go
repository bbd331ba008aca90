// Package oauth implements the client side of OAuth 2.1: discovery, client registration, token
// requests and revocation. It also holds the workarounds for individual providers.
//
// Call [Discover] to find the provider of an MCP server, and [RequestToken] to get tokens from it.
//
// The package stores no tokens and never retries. No request follows a redirect, and no error
// contains a response body, because a body can repeat the secrets of the request.
package oauth
