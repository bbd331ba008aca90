package upstream

// A standby is an initialized process that can replace another node's process without a startup
// delay. It runs under a separate claim, and receives no calls until its node acquires the primary
// claim. Each slot has at most one standby in the cluster.
type standby struct {
	state *state
	taken chan struct{} // closed when the standby is promoted
}
