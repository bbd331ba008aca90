package audit

import (
	"sync"
	"time"
)

// An address that sends requests without valid credentials gets one event per second, however many
// requests it sends.
const (
	unauthenticatedWindow = time.Second
	maxUnauthenticated    = 4096 // addresses tracked; further addresses share one event
)

// unauthenticatedRequests aggregates the unauthenticated requests of the last second by client
// address.
type unauthenticatedRequests struct {
	mu sync.Mutex
	by map[string]*unauthenticatedClient
}

type unauthenticatedClient struct {
	until time.Time
	last  rawEvent // latest unrecorded request; last.times counts all of them
}

// first reports whether n should be recorded immediately. If not, it counts n toward a later
// summary event.
func (s *unauthenticatedRequests) first(n *rawEvent) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.by == nil {
		s.by = make(map[string]*unauthenticatedClient)
	}
	from := n.request.Remote
	if s.by[from] == nil && len(s.by) >= maxUnauthenticated {
		from = ""
	}
	known := s.by[from]
	if known == nil {
		s.by[from] = &unauthenticatedClient{until: n.ended.Add(unauthenticatedWindow)}
		return true
	}
	times := known.last.times + 1
	known.last = *n
	known.last.message, known.last.times = nil, times
	return false
}

// expiredSummaries returns a summary event for each address whose interval has ended and that has
// unrecorded requests.
func (s *unauthenticatedRequests) expiredSummaries(now time.Time) []rawEvent {
	s.mu.Lock()
	defer s.mu.Unlock()
	var list []rawEvent
	for from, known := range s.by {
		switch {
		case now.Before(known.until):
		case known.last.times == 0:
			delete(s.by, from)
		default:
			list = append(list, known.last)
			known.last, known.until = rawEvent{}, now.Add(unauthenticatedWindow)
		}
	}
	return list
}
