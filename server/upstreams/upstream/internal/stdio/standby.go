package stdio

import "time"

// A Standby is an initialized process that can replace another node's process without a startup
// delay. It runs under a separate claim, and receives no calls until its node acquires the primary
// claim. Each slot has at most one standby in the cluster.
type Standby struct {
	Session any // the caller's session with the process
	Child   *Child

	promoted chan struct{}
}

// Promoted returns a channel that is closed when s is promoted.
func (s *Standby) Promoted() <-chan struct{} { return s.promoted }

// OfferStandby makes c available for promotion. It returns nil if c is no longer the slot's
// process.
func (sl *Slot) OfferStandby(c *Child, session any) *Standby {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	if sl.child != c {
		return nil
	}
	sl.standby = &Standby{Session: session, Child: c, promoted: make(chan struct{})}
	return sl.standby
}

// WithdrawStandby withdraws s. It returns false if s was already promoted or removed.
func (sl *Slot) WithdrawStandby(s *Standby) bool {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	if sl.standby != s {
		return false
	}
	sl.standby = nil
	return true
}

// HasStandby reports whether the slot has a standby that is ready.
func (sl *Slot) HasStandby() bool {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	return sl.standby != nil
}

// Promote makes the standby the primary process, under the slot's claim with the given token. It
// returns the standby and the age of its process, or nil if there is no usable standby. usable is
// called with the slot locked.
func (sl *Slot) Promote(token uint64, usable func(*Standby) bool) (s *Standby, age time.Duration) {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	s = sl.standby
	if s == nil || sl.blocked || !usable(s) {
		return nil, 0
	}
	sl.standby = nil
	sl.child.claim.Store(&claimRef{sl.Name, token})
	close(s.promoted)
	return s, time.Since(sl.startedAt)
}

// StopStandby stops the slot's process if it is a standby, and waits for it to exit.
func (sl *Slot) StopStandby() {
	sl.mu.Lock()
	c := sl.child
	sl.standby = nil
	sl.mu.Unlock()
	if c != nil && c.isStandby() {
		c.stop()
	}
}
