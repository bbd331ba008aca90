// Package console serves the web console and manages its browser sessions. Create a [Console] with
// [New].
//
// The pages are embedded as source files, without a build step. They are an ordinary client of the
// admin API, and of MCP when they call tools.
//
// # Layout
//
// The directory web contains these modules:
//
//   - app.js and shell: sign-in, navigation and search.
//   - pages: one module per page, which is loaded on first use, and its parts.
//   - kinds: forms, which are generated from the schemas at /v1/kinds, with their commands and YAML.
//   - ui: shared components.
//   - lib: the API and MCP clients, and formatting.
//
// # Sessions
//
// The browser stores the user's token in an HttpOnly cookie. Cookies are not isolated by port, so
// other servers on the same host also receive it. The token is therefore sealed with the cluster's
// key ring and bound to a random key that only the page knows and sends in a header with each
// request. Neither the cookie nor the key is useful alone, and a page from another origin cannot
// send both.
//
// Any node can open the pair without a leader. It then treats the token as a bearer token, so the
// token's own expiry, permissions and revocation apply.
//
// The package does not depend on the requests that the pages make, and does not authorize them.
package console
