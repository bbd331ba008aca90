// Package access authorizes requests against the cluster's roles, grants and blocks. Create an
// [Access] with [New], call [Access.Run], and pass state changes to [Access.Changed]. Then call
// [Access.Judge] for each request.
//
// A [Policy] is an immutable, compiled snapshot of the rules. It is replaced as soon as this node
// applies a change. [Rights] are one caller's permissions under a Policy; callers with the same
// permissions share them.
//
// Roles are additive, and their order does not matter. A request that no role allows is not
// permitted. A role can have a CEL condition. The parts of a condition that depend only on the
// caller are evaluated once per caller. A condition that fails at run time allows nothing.
//
// The package does not depend on the catalog, on authentication beyond [exchange.Caller], or on how
// a denial is reported.
package access
