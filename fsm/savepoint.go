package fsm

import "slices"

// A savepoint is a position in a tx to which it can roll back. Ordinary commands need none, because
// they finish their checks before their first write. Savepoints do not nest.
type savepoint struct {
	links, changes int
	sum            sum
	switched       bool
}

// An undoRecord holds the state of a cell before a write.
type undoRecord struct {
	index int // into tx.order
	cell  cell
}

// savepoint starts recording writes, until releaseSavepoint.
func (t *tx) savepoint() savepoint {
	t.undo, t.recording = t.undo[:0], true
	return savepoint{links: len(t.links), changes: len(t.changes), sum: t.sum, switched: t.switched}
}

func (t *tx) releaseSavepoint() { t.recording = false }

// beforeWrite records c, if there is a savepoint.
func (t *tx) beforeWrite(c *cell) {
	if t.recording {
		t.undo = append(t.undo, undoRecord{t.cells[c.key], *c})
	}
}

// rollBack undoes the writes since s. The key filter retains their keys, which is harmless.
func (t *tx) rollBack(s savepoint) {
	for _, v := range slices.Backward(t.undo) {
		t.order[v.index] = v.cell
	}
	t.undo = t.undo[:0]
	t.links, t.changes, t.sum, t.switched = t.links[:s.links], t.changes[:s.changes], s.sum, s.switched
}
