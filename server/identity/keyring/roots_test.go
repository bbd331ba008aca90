package keyring

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
)

func TestTheRingLeavesNoMemberWithoutARootKey(t *testing.T) {
	var old, next seal.Key
	for _, k := range []*seal.Key{&old, &next} {
		var err error
		if *k, err = seal.NewKey(); err != nil {
			t.Fatal(err)
		}
	}
	onlyOld, onlyNext, both := seal.NewRing(old), seal.NewRing(next), seal.NewRing(old).WithFile(next)
	sealedFor := func(root seal.Ring) []byte {
		stored, err := NewRing(root, record.LogTime(1))
		if err != nil {
			t.Fatal(err)
		}
		return stored.Sealed
	}
	for name, c := range map[string]struct {
		leader, member seal.Ring // an empty member does not answer
		former         []byte
		want           seal.Ring
		refusal        string
	}{
		"a key is added without asking":      {both, seal.Ring{}, sealedFor(onlyOld), both, ""},
		"a key leaves when all have another": {onlyNext, both, sealedFor(both), onlyNext, ""},
		"not while a member has no other":    {onlyNext, onlyOld, sealedFor(both), seal.Ring{}, "n2 would have none"},
		"not while a member is away":         {onlyNext, seal.Ring{}, sealedFor(both), seal.Ring{}, "until every member has reported"},
	} {
		r := newRotation(rotationParts{Keys: New(c.leader, nil, Options{}), Members: func(context.Context) []Member {
			if c.member.Empty() {
				return []Member{{Node: "n2", Err: errors.New("n2 is away")}}
			}
			return []Member{{Node: "n1", Opens: c.leader.Openers()}, {Node: "n2", Opens: c.member.Openers()}}
		}})
		got, err := r.rootsFor(t.Context(), c.former)
		if c.refusal != "" && (err == nil || !strings.Contains(err.Error(), c.refusal)) || c.refusal == "" && (err != nil || !seal.SameKeys(got.Wanted(), c.want.Wanted())) {
			t.Errorf("%s: sealed for %v, %v", name, got.Wanted(), err)
		}
	}
}
