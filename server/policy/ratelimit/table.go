package ratelimit

// A table is a map by ID with a deterministic iteration order and an incremental sweep.
type table[E keyed] struct {
	byID map[string]E
	list []E
	next int
}

type keyed interface {
	comparable
	key() string
	tableIndex() *int // index in table.list
}

func (t *table[E]) add(e E) {
	if t.byID == nil {
		t.byID = make(map[string]E)
	}
	t.byID[e.key()] = e
	*e.tableIndex() = len(t.list)
	t.list = append(t.list, e)
}

func (t *table[E]) remove(e E) {
	delete(t.byID, e.key())
	i, last := *e.tableIndex(), len(t.list)-1
	t.list[i] = t.list[last]
	*t.list[i].tableIndex() = i
	var none E
	t.list[last] = none
	t.list = t.list[:last]
	if last == 0 {
		t.byID = nil // maps never shrink
	}
}

// sweep visits the next n entries and removes each entry for which over returns true.
func (t *table[E]) sweep(n int, over func(E) bool) {
	for range min(n, len(t.list)) {
		if t.next >= len(t.list) {
			t.next = 0
		}
		if e := t.list[t.next]; over(e) {
			t.remove(e)
		} else {
			t.next++
		}
	}
}
