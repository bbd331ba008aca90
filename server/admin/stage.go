package admin

import (
	"crypto/rand"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
)

// A staging stores the part of a command that does not fit in its proposal.
type staging struct {
	propose func(fsm.Command) error
	id      record.ID
	pages   uint32
}

// store stages all of data except its last page, which it returns.
func (s *staging) store(data []byte) (tail []byte, err error) {
	for ; len(data) > fsm.PlanPageBytes; s.pages++ {
		if s.pages == 0 {
			rand.Read(s.id[:])
		}
		if err := s.propose(&fsm.StageChanges{ID: s.id, Number: s.pages, Data: data[:fsm.PlanPageBytes]}); err != nil {
			return nil, err
		}
		data = data[fsm.PlanPageBytes:]
	}
	return data, nil
}

// discard removes the pages of a command that was not applied.
func (s *staging) discard() {
	if s.pages > 0 {
		_ = s.propose(&fsm.StageChanges{ID: s.id}) // otherwise the pages expire
	}
}
