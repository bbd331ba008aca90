package recovery

import (
	"errors"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/wal"
)

// KeyRings returns the key ring in the state of s, followed by the key rings proposed in its log
// after that state, oldest first.
func KeyRings(s Survivor) (rings []record.KeyRing, err error) {
	m, err := fsm.OpenReadOnly(s.State, fsm.Options{FS: s.FS})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, m.Close()) }()
	view, err := m.View()
	if err != nil {
		return nil, err
	}
	defer view.Close()
	if ring, err := view.KeyRing(); err == nil {
		rings = append(rings, ring)
	} else if fault.Of(err) != fault.NotFound {
		return nil, err
	}
	for e, err := range s.Entries(view.Meta().Index + 1) {
		if err != nil {
			return nil, err
		}
		if e.Kind != wal.Commands {
			continue
		}
		envelope, err := fsm.DecodeEnvelope(e.Data)
		if err != nil {
			return nil, err
		}
		for _, p := range envelope.Proposals {
			if put, ok := p.Command.(*fsm.PutKeyRing); ok {
				rings = append(rings, put.Ring)
			}
		}
	}
	return rings, nil
}
