// Package admin implements the server side of the admin API that package adminapi defines. It
// serves the registry, sessions, upstreams, virtual servers, tools, membership, backups, status,
// metrics and health, over plain HTTP and over /v1/stream.
//
// [New] returns an [API], which is an http.Handler. Call [API.Shutdown] to close its streams.
//
// # Structure
//
// This package is the core. Its two transports (http.go and stream.go) authenticate the caller, pass
// the call to execute and write the result. Only the transports convert errors to wire codes. Every
// operation passes through execute, which therefore sees its caller, request and outcome. This
// includes operations that report progress or write their own response.
//
// The handlers are in one package for each topic, below internal. topics.go lists them, and gives each
// topic the dependencies that it uses. A topic declares its routes, and each route carries its guard.
// A handler reads and writes the state only through its call, which holds the replica or the draft of
// a plan. Three packages serve all topics: operation defines routes and calls, lookup resolves
// names, and objects connects a kind of configuration to its routes and documents.
//
// # Admission
//
// A request passes these steps in order: request ID, firewall, health probes (the only API routes
// that need no token), cross-origin check, bearer token, route, method, arguments and
// authorization. An unauthenticated client learns only that a token is required.
//
// # Authorization
//
// An operation requires the permission with the same name on the request's adminapi.Resource.
// execute checks this with server/policy/access (authorize.go). A request that covers several resources
// proceeds if the caller has the permission on at least one, and the handler then checks each
// resource. A caller must hold a permission in order to pass it on, even indirectly through a
// token, a virtual server or a new upstream address.
//
// # Guarantees
//
// Below fsm.MinVersion, execute rejects every write except those of checkMinVersion.
//
// The guard and the handler of a write read one view of the state until the write is proposed. A patch, and
// a write that reads the revision that it requires, run again with their guard after a concurrent change.
// Handlers have no loops for that; see operation.Call.RunPatched.
//
// No part of a rejected request is applied. Unknown parameters and fields, and headers that a route
// would have to ignore, are rejected. Session IDs appear only as hashes in responses and logs.
//
// The package does not depend on how changes are replicated. It uses the node through the
// arguments of [New].
package admin
