package fsm

// Since returns the cluster version that introduced the kind of c.
//
// Deprecated: Use [Needs], which also considers the fields that the command sets.
func Since(c Command) uint32 { return kinds[c.kind()].since }

// ConnectionsSince is the former name of HeldConnectionsSince.
//
// Deprecated: Use [HeldConnectionsSince].
const ConnectionsSince = HeldConnectionsSince
