package record

import "testing"

func TestATokenWithoutAHoldingKeepsOnlyTheHomesThatItHad(t *testing.T) {
	ann := Principal{Issuer: "corp", Subject: "ann"}
	admin := Principal{Issuer: TokenIssuer, Subject: "ops"}
	oldHome := &Files{ID: FilesID{User: ann}}
	newHome := &Files{ID: FilesID{User: ann}, FirstUsed: 5}
	nextUsersHome := &Files{ID: FilesID{User: ann, Holder: Holder{Term: 9}}}

	own := (&Token{Name: "laptop", Principal: ann, Creators: []Principal{ann}}).Held()
	if !own.ReachesHome(oldHome) || !own.ReachesHome(newHome) || own.ReachesHome(nextUsersHome) {
		t.Errorf("the user's own token has the holding %+v", own)
	}
	delegated := (&Token{Name: "helpdesk", Principal: ann, Creators: []Principal{admin}}).Held()
	if !delegated.ReachesHome(oldHome) || delegated.ReachesHome(newHome) || delegated.ReachesHome(nextUsersHome) {
		t.Errorf("a delegated token has the holding %+v", delegated)
	}
}

// These values name directories.
func TestTheKeysOfHoldersNeverChange(t *testing.T) {
	ann := Principal{Issuer: "corp", Subject: "ann"}
	ops := Principal{Issuer: TokenIssuer, Subject: "ops"}
	for want, holder := range map[string]Holder{
		"3302ac64d4edd3c8cf0a343c": {},
		"03966f99a800b8f15e4d87b3": {Term: 9},
		"ec845b023a491fe8090f4676": ImpliedDelegate([]Principal{ops}),
	} {
		if got := (FilesID{User: ann, Holder: holder}).Owner(); got != want {
			t.Errorf("the owner for %+v is %s, want %s", holder, got, want)
		}
	}
}
