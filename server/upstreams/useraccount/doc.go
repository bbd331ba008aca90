// Package useraccount manages users' own accounts at upstreams: OAuth logins, personal API keys and
// token refreshes.
//
// Create a [Manager] with [New], pass state changes to [Manager.Changed], and run [Manager.Run]. A
// request gets its caller's [Account] from [Manager.Account]. [Manager.Begin] and [Manager.Finish]
// perform a login, and [Manager.Configure] sets up the credential that logins need.
//
// A connection is a record in the replicated state, sealed with the cluster's keys. Each node caches
// the connections that it uses, so a call neither reads nor writes the state.
//
// # Guarantees
//
//   - A token goes only to the origins that were pinned in its credential, and only to the paths
//     that [CheckPaths] has allowed.
//   - At most one process refreshes a connection at a time. A refresh token is sent again only after
//     a failure or a takeover; see fsm.BeginRefresh.
//   - The response to a refresh is proposed until it commits, also during a graceful shutdown.
//   - Only the provider's rejection of a refresh token ends a login. An outage does not, and
//     neither does an expired secret of a preregistered client.
//   - A login replaces a dynamic client only if no account works with it; see checkProvider.
//   - No method returns a token to anything but an upstream request, and no error contains one.
package useraccount
