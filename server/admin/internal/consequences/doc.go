// Package consequences derives what a plan destroys or weakens. It compares the state before and after
// the plan, so the result does not depend on whether a single request, a revert or an apply made it.
//
// The result names only what the caller could read with other operations. It depends on state that
// changes by itself, such as connected accounts, so it is no part of a plan's digest.
package consequences
