package router

import "testing"

func TestAStoreKeepsWhatIsAskedForAndNoMore(t *testing.T) {
	s := store[int, int]{capacity: 10}
	for i := range 10 {
		s.put(i, i, 1)
	}
	for i := range 100 { // each takes the place of one that nobody asks for
		s.get(3)
		s.put(100+i, i, 1)
	}
	if _, ok := s.get(3); !ok || len(s.entries) != 10 || s.bytes != 10 {
		t.Errorf("%d are kept, of %d bytes; the one that was asked for: %v", len(s.entries), s.bytes, ok)
	}
	if s.put(7, 70, 11); s.bytes != 10 {
		t.Errorf("%d bytes are kept after one that is too large", s.bytes)
	}
	if got := s.put(3, 4, 1); got != 3 {
		t.Errorf("two values stand for one key: %d", got)
	}
}
