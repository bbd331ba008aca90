package fsm

import (
	"cmp"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
)

var moves = table[record.Moves]{
	key: func(scope record.Scope, m *record.Moves) []byte { return tableMoves.textKey(scope, m.Alias) },
}

// Moves returns the last move of an upstream's processes. It returns the zero value if there was none.
func (v *View) Moves(scope record.Scope, alias string) (m record.Moves, err error) {
	_, err = v.read(tableMoves.textKey(scope, alias), &m)
	return m, err
}

// recordMove follows the lock of a process from one node to another. Either is "" for a free lock. It ignores the
// processes of sessions and listings, which have no lasting state.
func (t *tx) recordMove(claim, from, to string) {
	alias, slot, ok := record.ParseChildClaim(claim)
	lasting := record.SharedSlot(slot) || record.FilesOwner(slot) != "" && record.SlotOwner(slot) != record.OwnerOf(record.Catalog)
	if !ok || !lasting || t.meta.ClusterVersion < filesSince {
		return
	}
	if u, _ := t.upstream(alias); u == nil {
		return
	}
	m := cmp.Or(moves.get(t, tableMoves.textKey(t.scope, alias)), &record.Moves{Alias: alias})
	if i := slices.IndexFunc(m.Vacated, func(v record.VacatedSlot) bool { return v.Slot == slot }); i >= 0 {
		from = m.Vacated[i].Node
		m.Vacated = slices.Delete(m.Vacated, i, i+1)
	}
	switch {
	case from == "":
		return
	case to == "":
		m.Vacated = append(m.Vacated[max(len(m.Vacated)+1-record.MaxVacated, 0):], record.VacatedSlot{Slot: slot, Node: from})
	case from != to:
		m.From, m.To, m.At = from, to, t.now
	}
	moves.put(t, nil, m)
}
