package recovery

import (
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
)

func TestARestoreRewindsAnAdoptionWithoutRevokingTheToken(t *testing.T) {
	ann, bootstrap := record.Principal{Issuer: "corp", Subject: "ann"}, record.Principal{Issuer: record.TokenIssuer, Subject: "bootstrap"}
	state := func(secret byte, creator record.Principal) *rules {
		return &rules{tokens: map[string]record.Token{"ci": {
			Name: "ci", Principal: record.Principal{Issuer: record.TokenIssuer, Subject: "ci"},
			Hash: slices.Repeat([]byte{secret}, record.TokenHashBytes), Creators: []record.Principal{creator},
		}}}
	}
	restored := state(1, ann)
	if restored.restrict(state(1, bootstrap)); !slices.Equal(restored.tokens["ci"].Creators, []record.Principal{ann}) {
		t.Errorf("after an adoption: %+v", restored.tokens)
	}
	if restored.restrict(state(2, bootstrap)); len(restored.tokens) > 0 {
		t.Errorf("after a rotation: %+v", restored.tokens)
	}
}
