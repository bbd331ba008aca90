// Package authserver makes the gateway an OAuth authorization server in front of the organization's
// identity provider.
//
// Create a [Server] with [New]. [Server.Serve] handles /register, /token and /revoke. The pages for
// browsers call [Server.ParseRequest], obtain the user's consent and identity, and then call
// [Server.Approve]. Package auth verifies the access tokens and publishes the metadata.
//
// The server supports only the authorization code grant with PKCE (S256), refresh tokens, ID-JAGs,
// public clients, and declared clients with a secret. docs/format/sign-ins.md describes its tokens.
//
// # Guarantees
//
//   - Nothing is stored or proposed until a user has signed in at the identity provider.
//   - A browser is redirected only to a URI that both the client and the allowlist name, or that
//     the operator has declared for the client.
//   - A code creates at most one sign-in. A second valid redemption ends that sign-in.
//   - All requests with one refresh token within the grace period get the same successor. Any later
//     use of a replaced token ends the sign-in.
//   - For a code or a refresh token, invalid_grant is returned only if the leader or the identity
//     provider has confirmed it. An outage of either causes HTTP 503.
//   - An ID-JAG creates no sign-in and no refresh token. Each request to redeem one is reported.
package authserver
