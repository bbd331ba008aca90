package fsm

import (
	"encoding/binary"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// A ChangeKind is a kind of record that a node can watch for changes.
type ChangeKind uint8

const (
	ChangedAll         ChangeKind = iota + 1 // the whole state was replaced; anything read earlier may be stale
	ChangedSession                           // Key is the session ID
	ChangedUpstream                          // Key is the alias
	ChangedToken                             // Key is the name
	ChangedKeyRing                           // Key is empty
	ChangedCredential                        // Key is the name
	ChangedSlice                             // Key is the alias, NUL, the slice key
	ChangedClaim                             // Key is the name
	ChangedVirtual                           // Key is the name
	ChangedHidden                            // Key is empty
	ChangedAccess                            // Key is empty; reported for every rule change, before the individual rules
	ChangedRole                              // Key is the name
	ChangedGrant                             // Key is the subject, NUL, the role
	ChangedBlock                             // Key is the subject
	ChangedReview                            // Key is the upstream's alias
	ChangedLimit                             // Key is the name
	ChangedFirewall                          // Key is empty
	ChangedAudit                             // Key is empty; the audit log settings changed
	ChangedLog                               // Key is empty; the change event log was updated
	ChangedErasure                           // Key is the hash of the subject (record.ErasureOf)
	ChangedConnection                        // Key is the result of record.ConnectionKey.Encode
	ChangedUser                              // Key is the result of UserKey; the user's record changed
	ChangedObject                            // Key is the kind's ID as two big-endian bytes, then the name
	ChangedOwnership                         // Key is the kind, NUL, the name
	ChangedApproval                          // Key is the result of ApprovalKey
	ChangedTaint                             // Key is the result of record.TaintKey.Encode
	ChangedTask                              // Key is the result of TaskKey
	ChangedAddress                           // Key is the hash of an email address whose owner changed
	ChangedIssuer                            // Key is the name
	ChangedRevokedNode                       // Key is the name
	ChangedOriginCheck                       // Key is the alias
	ChangedFiles                             // Key is the result of FilesKey

	ChangedDirectoryUser  // Key is the UserKey of the FoldedID; the state, names or groups changed
	ChangedDirectoryGroup // Key is the issuer, NUL, the ID; the group was created, renamed or deleted
)

// A Change reports that a record was written or removed. A View opened after the Change is
// delivered reflects it.
type Change struct {
	Kind  ChangeKind
	Scope record.Scope
	Key   string
}

// followed maps each watched table to its record kind.
var followed = [256]ChangeKind{
	tableSession:  ChangedSession,
	tableUpstream: ChangedUpstream,
	tableToken:    ChangedToken,
	tableKeyRing:  ChangedKeyRing,
	tableSlice:    ChangedSlice,
	tableClaim:    ChangedClaim,

	tableCredential:  ChangedCredential,
	tableConnection:  ChangedConnection,
	tableUser:        ChangedUser,
	tableAddress:     ChangedAddress,
	tableIssuer:      ChangedIssuer,
	tableRevokedNode: ChangedRevokedNode,
	tableOriginCheck: ChangedOriginCheck,
	tableFiles:       ChangedFiles,
	tableVirtual:     ChangedVirtual,
	tableHiddenTools: ChangedHidden,
	tableAccess:      ChangedAccess,
	tableRole:        ChangedRole,
	tableGrant:       ChangedGrant,
	tableBlock:       ChangedBlock,
	tableReview:      ChangedReview,
	tableLimit:       ChangedLimit,
	tableFirewall:    ChangedFirewall,
	tableObject:      ChangedObject,
	tableOwnership:   ChangedOwnership,
	tableApproval:    ChangedApproval,
	tableTaint:       ChangedTaint,
	tableTask:        ChangedTask,

	tableAuditSettings: ChangedAudit,
	tableChangeLog:     ChangedLog,
	tableErasure:       ChangedErasure,
	tableDirectoryUser: ChangedDirectoryUser,
}

// recordChange queues a Change for key if its table is watched.
func (t *tx) recordChange(key []byte) {
	changeKind := followed[key[0]]
	if changeKind == 0 {
		return
	}
	const head = 2 + 4 // table, encoding version, scope
	t.changes = append(t.changes, Change{
		Kind:  changeKind,
		Scope: record.Scope(binary.BigEndian.Uint32(key[2:head])),
		Key:   string(key[head:]),
	})
}
