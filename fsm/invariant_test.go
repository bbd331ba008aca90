package fsm

import (
	"bytes"
	"encoding/binary"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// checkDigest compares the digest that Apply keeps with one of all pairs.
func checkDigest(t testing.TB, m *Machine) {
	t.Helper()
	var total sum
	var hash hasher
	for _, p := range dump(t, m) {
		total.add(hash.pair(p.key, p.value))
	}
	if got, want := m.Meta().Digest, total.digest(); got != want {
		t.Errorf("incremental digest at index %d is %v, that of all pairs is %v", m.Meta().Index, got, want)
	}
}

// checkCounters compares every counter with a count of what it counts, and every
// index key with the record that it leads to.
func checkCounters(t testing.TB, m *Machine) {
	t.Helper()
	want := make(map[string]uint64)
	rules := make(map[record.Scope]record.Access) // as counted
	indexes := make(map[string]bool)
	pairs := dump(t, m)
	taskUsers := make(map[string]record.Principal)
	for _, p := range pairs {
		scope := record.Scope(uint32(p.key[2])<<24 | uint32(p.key[3])<<16 | uint32(p.key[4])<<8 | uint32(p.key[5]))
		switch tableID(p.key[0]) {
		case tableEntry:
			if record.EntryType(p.key[6]) == record.TypeSession {
				want[string(sessionEntryCountKey(scope))]++
			}
		case tableSession:
			var s record.Session
			decodeTest(t, p, &s)
			if s.State.Live() {
				want[string(sessionCountKey(scope))]++
				want[string(sessionCountOfKey(scope, s.Principal))]++
			}
			for _, key := range sessions.indexes(scope, &s) {
				indexes[string(key)] = true
			}
		case tableCall:
			want[string(tableCallCount.key(scope))]++
		case tableToken:
			want[string(tableTokenCount.key(scope))]++
		case tableLabel:
			want[string(tableLabelCount.key(scope))]++
		case tableRevokedNode:
			want[string(tableRevokedNodeCount.key(scope))]++
		case tableCredential:
			want[string(tableCredentialCount.key(scope))]++
		case tableConnection:
			want[string(tableConnectionCount.key(scope))]++
		case tableSignIn:
			want[string(tableSignInCount.key(scope))]++
		case tableTaint:
			want[string(tableTaintCount.key(scope))]++
		case tableApproval:
			var a record.Approval
			decodeTest(t, p, &a)
			want[string(approvalCountKey(scope, countStored))]++
			if a.State.Active() {
				want[string(approvalCountKey(scope, countActive))]++
				want[string(approvalCountKey(scope, UserKey(a.Requester.Principal)))]++
			}
			indexes[string(approvals.indexes(scope, &a)[0])] = true
		case tableTask:
			var task record.Task
			decodeTest(t, p, &task)
			for _, user := range []record.Principal{task.Principal, {}} {
				active, bytes := taskCountKeys(scope, user)
				if want[string(bytes)] += taskOverhead + uint64(len(task.State)); task.Status.Active() {
					want[string(active)]++
				}
			}
			for _, key := range tasks.indexes(scope, &task) {
				indexes[string(key)] = true
			}
			taskUsers[string(p.key[2:])] = task.Principal
		case tableTaskPage: // sorts after its task
			var page record.TaskPage
			decodeTest(t, p, &page)
			user, ok := taskUsers[string(p.key[2:len(p.key)-4])]
			if !ok {
				t.Errorf("page %q belongs to no task", p.key)
			}
			for _, user := range []record.Principal{user, {}} {
				_, bytes := taskCountKeys(scope, user)
				want[string(bytes)] += uint64(len(page.Sealed))
			}
		case tableTaskByBinding: // sorts after its task
			var b record.TaskBinding
			decodeTest(t, p, &b)
			if _, ok := taskUsers[string(taskKey(scope, b.Task)[2:])]; !ok {
				t.Errorf("binding %q belongs to no task", p.key)
			}
		case tableVirtual:
			want[string(tableVirtualCount.key(scope))]++
		case tableLimit:
			want[string(tableLimitCount.key(scope))]++
		case tableObject:
			want[string(append(tableObjectCount.key(scope), p.key[6:8]...))]++
		case tableRevokedHash, tableSecretHolders:
			want[string(tableRevokedHashCount.key(scope))]++
		case tableUsage:
			want[string(tableUsageCount.key(scope))]++
		case tableErasure:
			want[string(tableErasureCount.key(scope))]++
		case tableRole, tableGrant, tableBlock:
			all := rules[scope]
			*map[tableID]*uint64{tableRole: &all.Roles, tableGrant: &all.Grants, tableBlock: &all.Blocks}[tableID(p.key[0])]++
			rules[scope] = all
		case tableIdempotency:
			var r storedOutcome
			decodeTest(t, p, &r)
			want[string(idempotencyCountKey(scope))]++
			want[string(idempotencyCountOfKey(scope, r.Principal))]++
			for _, key := range idempotency.indexes(scope, &r) {
				indexes[string(key)] = true
			}
		}
	}
	checkChanges(t, pairs)
	for _, p := range pairs {
		switch tableID(p.key[0]) {
		case tableAccess:
			var a record.Access
			decodeTest(t, p, &a)
			scope := record.Scope(binary.BigEndian.Uint32(p.key[2:]))
			a.Settings, a.Revision = record.AccessSettings{}, 0
			if a != rules[scope] {
				t.Errorf("the rules of scope %d are counted as %+v, a recount gives %+v", scope, a, rules[scope])
			}
			delete(rules, scope)
		case tableSessionEntryCount, tableSessionCount, tableSessionCountByUser, tableIdempotencyCount, tableIdempotencyCountByUser, tableCallCount, tableTokenCount, tableLabelCount, tableRevokedNodeCount, tableCredentialCount, tableVirtualCount,
			tableLimitCount, tableUsageCount, tableErasureCount, tableConnectionCount, tableSignInCount, tableObjectCount, tableRevokedHashCount, tableTaintCount, tableApprovalCount, tableTaskCount:
			if tableID(p.key[0]) == tableApprovalCount && (string(p.key[6:]) == countIssued || string(p.key[6:]) == countTimeline) {
				continue // these do not count stored approvals
			}
			n, err := decodeCount(p.value)
			if err != nil || n == 0 || n != want[string(p.key)] {
				t.Errorf("counter %q is %d (%v), a recount gives %d", p.key, n, err, want[string(p.key)])
			}
			delete(want, string(p.key))
		case tableSessionByUser, tableSessionByClient, tableSessionByState, tableSessionByOwner, tableIdempotencyByExpiry, tableApprovalByState, tableTaskByUser, tableTaskByOwner, tableTaskByExpiry:
			if !indexes[string(p.key)] || len(p.value) != 0 {
				t.Errorf("index key %q leads to no record", p.key)
			}
			delete(indexes, string(p.key))
		}
	}
	for scope := range rules {
		t.Errorf("the rules of scope %d are not counted", scope)
	}
	for key, n := range want {
		t.Errorf("counter %q is missing, a recount gives %d", key, n)
	}
	for key := range indexes {
		t.Errorf("index key %q is missing", key)
	}
}

// checkChanges reads the rows of changes as a chain, and compares what is known of all of them.
func checkChanges(t testing.TB, pairs []pair) {
	t.Helper()
	counted := make(map[record.Scope]record.ChangeLog)
	for _, p := range pairs {
		scope := record.Scope(binary.BigEndian.Uint32(p.key[2:]))
		switch tableID(p.key[0]) {
		case tableChangeLog:
			var log record.ChangeLog
			decodeTest(t, p, &log)
			log.Bytes = 0
			counted[scope] = log
		case tableChangeRow:
			var row record.ChangeRow
			decodeTest(t, p, &row)
			log := counted[scope]
			if row.Number != binary.BigEndian.Uint64(p.key[6:]) || row.Number < log.First || row.Number >= log.Next {
				t.Errorf("row %d of the changes is not between %d and %d", row.Number, log.First, log.Next)
			}
		}
	}
}

func decodeTest(t testing.TB, p pair, v any) {
	t.Helper()
	if err := record.Unmarshal(p.value, v); err != nil {
		t.Errorf("key %x: %v", p.key, err)
	}
}

func snapshotBytes(t testing.TB, m *Machine) []byte {
	t.Helper()
	s, err := m.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	var b bytes.Buffer
	n, err := s.WriteTo(&b)
	if err != nil {
		t.Fatal(err)
	}
	size, err := s.Size()
	if err != nil || size != n || n != int64(b.Len()) {
		t.Errorf("snapshot has %d bytes, WriteTo counted %d, Size says %d (%v)", b.Len(), n, size, err)
	}
	return b.Bytes()
}
