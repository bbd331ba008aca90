package fsm

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// changingMachine is one whose cluster writes rows of changes.
func changingMachine(t *testing.T) *Machine {
	m := openTest(t, vfs.NewMem())
	t.Cleanup(func() {
		if err := m.Close(); err != nil {
			t.Error(err)
		}
	})
	mustApply(t, m, 1, propose(&InitCluster{ID: testID(1), Name: "c", Timeline: record.Timeline{Number: 1}}), propose(&SetClusterVersion{Version: AuditSince}))
	return m
}

func mustApply(t *testing.T, m *Machine, index uint64, proposals ...Proposal) {
	t.Helper()
	results, err := m.Apply([]Entry{envelopeEntry(t, index, 0, proposals...)})
	if err != nil {
		t.Fatal(err)
	}
	for i, o := range results[0] {
		if o.Kind != 0 {
			t.Fatalf("%s: %v", CommandName(proposals[i].Command), o.Err())
		}
	}
}

// Rows beyond the bounds go, oldest first, by number and by size; those that are left are a chain.
func TestOldestRowsOfChangesGo(t *testing.T) {
	if testing.Short() {
		t.Skip("it fills the log of changes twice")
	}
	m := changingMachine(t)
	index := uint64(1)
	change := func(n int, p Proposal) {
		for range n / 100 {
			index++
			mustApply(t, m, index, slices.Repeat([]Proposal{p}, 100)...)
		}
	}
	kept := func() record.ChangeLog {
		rows := rowsOfChanges(t, m)
		v, err := m.View()
		if err != nil {
			t.Fatal(err)
		}
		defer v.Close()
		log, err := v.ChangeLog(0)
		if err != nil || rows[0].Number != log.First || rows[len(rows)-1].Number != log.Next-1 {
			t.Errorf("rows %d to %d are kept, and the log says %d to %d (%v)", rows[0].Number, rows[len(rows)-1].Number, log.First, log.Next-1, err)
		}
		return log
	}
	change(MaxChangeRows+500, propose(&HideTools{Of: []string{"tool/a/b"}}))
	if log := kept(); log.Next-log.First != MaxChangeRows {
		t.Errorf("%d rows are kept, want %d", log.Next-log.First, MaxChangeRows)
	}
	long := record.Role{Name: "r", Permissions: []string{"*"}, Resources: []string{"*"}, When: strings.Repeat("x", 1900)}
	for range MaxChangeBytes / 3800 / 100 * 11 / 10 {
		rules := make([]Proposal, 100)
		for i := range rules {
			rules[i] = propose(&ChangeAccess{IfRevision: m.Meta().Revision + uint64(i), PutRoles: []record.Role{long}})
		}
		if index == uint64(1+(MaxChangeRows+500)/100) {
			rules[0].Command.(*ChangeAccess).IfRevision = 0
		}
		index++
		mustApply(t, m, index, rules...)
	}
	if log := kept(); log.Bytes > MaxChangeBytes || log.Bytes < MaxChangeBytes*9/10 {
		t.Errorf("%d bytes of rows are kept, want almost %d", log.Bytes, MaxChangeBytes)
	}
}

func TestChangeEventsRemainUntilTheyAreCopied(t *testing.T) {
	tx := changingMachine(t).begin()
	defer pebbleBatch(tx.batch).Close()
	tx.meta.ClusterVersion, tx.action, tx.actor = retainUncopiedSince, "tools.hide", testActor
	for tx.changeLog().Next <= MaxChangeRows+10 {
		tx.auditChange(tableHiddenTools, onCluster, nil, nil)
	}
	for _, step := range []struct{ moved, first uint64 }{{0, 1}, {4, 5}, {100, 11}} {
		tx.apply(&AnchorAudit{Moved: step.moved})
		if first := tx.changeLog().First; first != step.first || tx.get(changeRowKey(0, first)) == nil {
			t.Errorf("with %d events copied, the oldest event is %d, want %d", step.moved, first, step.first)
		}
	}
}

func TestUncopiedChangeEventsAreLimitedAndTheirLossIsCounted(t *testing.T) {
	tx := changingMachine(t).begin()
	defer pebbleBatch(tx.batch).Close()
	tx.meta.ClusterVersion, tx.action, tx.actor = retainUncopiedSince, "tools.hide", testActor
	for tx.changeLog().Next <= 2*MaxChangeRows+9 {
		tx.auditChange(tableHiddenTools, onCluster, nil, nil)
	}
	if o := tx.apply(new(PutConnection)); o.Kind != fault.Quota {
		t.Errorf("a new connection: %v, want a quota error", o.Err())
	}
	if o := tx.apply(&HideTools{Of: []string{"tool/a/b"}}); o.Kind != 0 {
		t.Errorf("a restriction: %v", o.Err())
	}
	for _, step := range []struct{ moved, first, lost uint64 }{{0, 11, 10}, {4, 11, 6}, {20, 21, 0}} {
		tx.apply(&AnchorAudit{Moved: step.moved})
		if log := tx.changeLog(); log.First != step.first || log.Lost != step.lost {
			t.Errorf("%+v: the log is %+v", step, log)
		}
	}
}

// The bytes of a row are for ever: the chain is over them.
func TestGoldenChangeRow(t *testing.T) {
	m := changingMachine(t)
	p := propose(&HideTools{Of: []string{"tool/crm/search"}})
	p.RequestID, p.Origin = "req-1", record.Origin{Address: "10.1.2.3", Agent: "mcpraft/1", Action: "tools.hide"}
	mustApply(t, m, 2, p)
	data, err := record.Marshal(&rowsOfChanges(t, m)[0])
	if err != nil {
		t.Fatal(err)
	}
	golden(t, "change-row", data)
}

// rowsOfChanges reads all rows as a chain.
func rowsOfChanges(t *testing.T, m *Machine) []record.ChangeRow {
	t.Helper()
	v, err := m.View()
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	var rows []record.ChangeRow
	var former record.Hash
	for row, err := range v.Changes(0, 0) {
		if err != nil {
			t.Fatal(err)
		}
		if len(rows) > 0 && row.Former != former {
			t.Fatalf("row %d does not follow the one before", row.Number)
		}
		data, err := record.Marshal(&row)
		if err != nil {
			t.Fatal(err)
		}
		if former = sha256.Sum256(data); row.Erased != nil {
			former = *row.Erased
		}
		rows = append(rows, row)
	}
	return rows
}

// No secret of any record gets into a row, whatever the command.
func TestRowsOfChangesHaveNoSecrets(t *testing.T) {
	m := changingMachine(t)
	secret := []byte("very-secret-value-of-32-bytes-!!")
	mustApply(t, m, 2,
		propose(&PutToken{Token: record.Token{Name: "t", Hash: secret, Principal: testActor}}),
		propose(&PutCredential{Credential: record.Credential{Name: "c", Kind: record.CredentialOAuth, TokenURL: "https://a/t", ClientID: "i", Secret: secret, Token: secret}}),
		propose(&PutKeyRing{Ring: record.KeyRing{Sealed: secret}}),
		propose(&RevokeToken{Name: "t"}),
		propose(&RemoveCredential{Name: "c"}),
		propose(&PutCredential{Credential: keyCredential("k")}),
	)
	generation, key := m.Meta().Revision, record.ConnectionKey{Credential: "k", User: testActor}
	mustApply(t, m, 3,
		propose(&PutConnection{Connection: record.Connection{Key: key, Generation: generation, Tokens: record.Tokens{Sealed: secret}}}),
		propose(&RemoveConnections{Connections: []ConnectionAt{{Key: key, Login: generation + 1}}}),
	)
	rows := rowsOfChanges(t, m)
	if len(rows) != 8 {
		t.Errorf("%d rows, want 8", len(rows))
	}
	for _, row := range rows {
		if text := fmt.Sprintf("%s %s", row.Before, row.After); strings.Contains(text, string(secret)) {
			t.Errorf("%s on %s tells the secret", row.Origin.Action, row.On)
		}
	}
}

// A command either changes what somebody configures, and says so, or is on this list.
func TestEveryCommandHasRowsOrIsUpkeep(t *testing.T) {
	upkeep := strings.Fields(`EpochStart SetClockOffsets OpenProducer CloseProducers DigestCheck AcquireClaim ReleaseClaim RegisterEntry UnregisterEntry
		CreateSession MoveSession TouchSessions ExpireSessions PurgeSessions UpdateSession ActivateSessions BindSession SweepIdempotency
		PutOriginCheck PutCalls DropCalls StagePage SwapSlice FailSlice DropPages ArchiveAdvance NoteBackup NoteVerification SealCredential SealUpstream RecordSharedKey NoteUsage AnchorAudit NoteSinks
		UpdateConnections BeginRefresh FinishRefresh AdvanceSignIn PurgeSignIns StageChanges PutTaint RequestApproval UseApproval ReturnApproval PurgeApprovals
		AddUsage MaintainUsage RecordDirectoryRequest BindFiles ClearFiles BeginTransfer RecordHomeArchive ResealHomeArchives
		UpdateHomeArchives RecoverHomes CreateTask UpdateTask StageTaskPage EndTask PurgeTasks ObserveUsers PurgeUsers RecordIssuer`)
	for _, row := range kinds {
		if row.make != nil && (row.action == "") != slices.Contains(upkeep, row.name) {
			t.Errorf("%s has the action %q: what administrators change has one, what the cluster does by itself, and what programs do many times a second, is listed here", row.name, row.action)
		}
	}
}
