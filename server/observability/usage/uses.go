package usage

import (
	"iter"
	"math/big"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
	"github.com/mcpraft/mcpraft/server/identity/auth"
)

// uses summarizes the allowed uses in a history.
type uses struct {
	first   record.Day                            // of the window
	ids     map[record.UsageTarget]map[string]int // by the target without its item, and then by the item
	targets []record.UsageTarget                  // by ID
	last    []record.Day                          // by ID, also before the window

	// bySubject holds a bit for each target that a subject of a grant has used in the window. The zero
	// Subject has the uses whose user is not known.
	bySubject map[record.Subject]*big.Int

	inRecord, inRun big.Int // buffers of addRecord
}

func (s *uses) addRecord(u *record.UserUsage) error {
	all, used := s.inRecord.SetUint64(0), &s.inRun
	for run := range runsOf(u.Rows) {
		s.addRun(run, used.SetUint64(0))
		if run[0].Token != "" || used.Sign() == 0 { // grants do not apply to API tokens
			continue
		}
		if all.Or(all, used); run[0].Client != "" {
			set := s.setOf(record.Subject{Kind: record.SubjectClient, Issuer: u.User.Issuer, Name: run[0].Client})
			set.Or(set, used)
		}
	}
	if all.Sign() != 0 {
		for _, subject := range subjectsOf(u) {
			set := s.setOf(subject)
			set.Or(set, all)
		}
	}
	return nil
}

// addRun records the last uses of a run, and sets a bit in used for each use in the window.
func (s *uses) addRun(run record.UsageRows, used *big.Int) {
	server := record.UsageTarget{Via: run[0].Via, Server: run[0].Server}
	ids := s.ids[server]
	if ids == nil {
		ids = make(map[string]int)
		s.ids[server] = ids
	}
	for i := range run {
		r := &run[i]
		id, known := ids[r.Item]
		if !known {
			id = len(s.targets)
			ids[r.Item], s.targets, s.last = id, append(s.targets, r.UsageTarget), append(s.last, 0)
		}
		s.last[id] = max(s.last[id], r.Counts.LastUsed)
		if r.Counts.LastUsed >= s.first {
			used.SetBit(used, id, 1)
		}
	}
}

func subjectsOf(u *record.UserUsage) []record.Subject {
	if !u.Attributed() {
		return []record.Subject{{}}
	}
	user := exchange.Caller{Principal: u.User, Method: auth.MethodJWT, Groups: u.Groups}
	return slices.Collect(user.Subjects())
}

func (s *uses) setOf(subject record.Subject) *big.Int {
	set := s.bySubject[subject]
	if set == nil {
		set = new(big.Int)
		s.bySubject[subject] = set
	}
	return set
}

// of lists the targets that a subject has used in the window.
func (s *uses) of(subject record.Subject) iter.Seq[record.UsageTarget] {
	return func(yield func(record.UsageTarget) bool) {
		set := s.setOf(subject)
		for id := range set.BitLen() {
			if set.Bit(id) == 1 && !yield(s.targets[id]) {
				return
			}
		}
	}
}

// lastUsed returns the last use of each virtual server, each server, and each item with and without its
// server. The other fields of the keys are empty.
func (s *uses) lastUsed() map[record.UsageTarget]record.Day {
	last := make(map[record.UsageTarget]record.Day)
	for id, t := range s.targets {
		for _, key := range []record.UsageTarget{{Via: t.Via}, {Server: t.Server}, {Item: t.Item}, {Server: t.Server, Item: t.Item}} {
			last[key] = max(last[key], s.last[id])
		}
	}
	return last
}
