package capacity

// spareUnits is a Parent that leases the free common part of another limiter. It reclaims nothing there, and never
// takes the reserve. It has one child, whose lock guards it.
type spareUnits struct {
	of   *Limiter
	hold Hold
	n    int64
}

func (s *spareUnits) TryAcquire() bool {
	l := s.of
	l.mu.Lock()
	defer l.unlock()
	if !l.commonHasRoom(1) {
		return false
	}
	s.n++
	s.hold.limiter = l
	return l.grant(&s.hold, l.accounts.of(Holder{}), s.n)
}

func (s *spareUnits) Release() {
	if s.n--; s.n == 0 {
		s.hold.Release()
	} else {
		s.of.TryAcquire(&s.hold, Holder{}, s.n)
	}
}
