package fsm

import (
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// A recordKind declares how restores and delegation treat one kind of record. Every table belongs
// to exactly one kind. The fields of the kinds that a restore compares have a merge tag.
type recordKind struct {
	name string
	record.Traits
	tables  []tableID // the records, followed by their indexes, counters and parts
	prefix  []byte    // of the keys of the records
	records merger    // nil if a restore does not compare the records
	needs   []string  // the kinds that the record's References method can return
}

func declare(name string, mode record.RestoreMode, effect record.AccessEffect, records merger, tables ...tableID) recordKind {
	return recordKind{name: name, Restore: mode, Access: effect, tables: tables, prefix: tables[0].key(0), records: records}
}

func (k recordKind) refersTo(kinds ...string) recordKind {
	k.needs = kinds
	return k
}

// Names of the record kinds that are not configuration, where a command names them.
const (
	nameReview     = "review"
	nameTaint      = "taint"
	nameConnection = "connection"
	nameApproval   = "approval"
	nameUser       = "user"
	nameFiles      = "files"
)

// recordKinds returns all record kinds, in the order in which a restore merges them.
func recordKinds() []recordKind {
	const (
		rewind, report, carry   = record.RestoreRewind, record.RestoreReport, record.RestoreCarryForward
		none, allows, restricts = record.EffectNone, record.EffectAllows, record.EffectRestricts
	)
	var all []recordKind
	for _, of := range record.Kinds {
		k := declare(of.Name, of.Restore, of.Access, named(objectsOfKind(of), mergeObject), tableObject, tableObjectCount)
		k.prefix, k.needs = kindKey(tableObject, 0, of), of.References
		all = append(all, k)
	}
	return append(all,
		// The commands that release an upstream or its operations must not lift a restriction of an earlier kind.
		declare(record.KindHiddenTools, report, restricts, compared(&hiddenTools, nil, mergeHiddenTools), tableHiddenTools),
		declare(record.KindUpstream, report, allows, named(upstreams, mergeUpstream), tableUpstream, tableOperationPage, tableOperationBytes, tableLockPage).refersTo(record.KindCredential),
		declare(record.KindCredential, report, none, named(credentials, mergeCredential), tableCredential, tableCredentialCount),
		declare(record.KindVirtual, report, allows, named(virtuals, mergeVirtual), tableVirtual, tableVirtualCount).refersTo(record.KindUpstream),
		declare(record.KindLimit, report, restricts, named(limits, mergeLimit), tableLimit, tableLimitCount).refersTo(record.KindServer),
		declare(record.KindFirewall, report, restricts, compared(&firewalls, nil, mergeFirewall), tableFirewall),
		declare(record.KindAudit, report, none, compared(&auditSettings, nil, mergeAudit), tableAuditSettings),
		declare(record.KindSessions, report, none, compared(&sessionSettings, nil, mergeSessionSettings), tableSessionSettings),
		declare("key ring", report, none, compared(&keyRings, nil, mergeKeyRing), tableKeyRing),
		declare(nameReview, report, restricts, compared(&reviews, reviewName, mergeReview), tableReview),
		declare(nameTaint, rewind, restricts, compared(&taints, func(t *record.Taints) string { return taintName(t.Key) }, mergeTaints), tableTaint, tableTaintCount),
		declare("revoked secret", rewind, restricts, compared(new(table[record.LogTime]), nil, mergeRevokedHash), tableRevokedHash, tableRevokedHashCount),
		declare("holders of declared secrets", carry, restricts, compared(&secretHolders, nil, mergeSecretHolders), tableSecretHolders),
		declare("session", rewind, allows, compared(&sessions, sessionName, mergeSession).only(stoppedByAdmin), tableSession,
			tableSessionByUser, tableSessionByClient, tableSessionByState, tableSessionByOwner, tableSessionCount, tableSessionCountByUser),

		declare(record.KindToken, report, allows, named(tokens, mergeRule), tableToken, tableTokenCount).refersTo(record.KindRole),
		declare(record.KindRole, report, allows, compared(&roles, func(r *record.Role) string { return r.Name }, mergeRule), tableRole),
		declare(record.KindGrant, report, allows, compared(&grants, func(g *record.Grant) string { return record.GrantName(g.Role, g.Subject) }, mergeRule), tableGrant).refersTo(record.KindRole),
		declare(record.KindBlock, report, restricts, compared(&blocks, func(b *record.Block) string { return b.Subject }, mergeRule), tableBlock),
		declare(record.KindAccess, report, restricts, compared(&accessSettingsOnly, nil, mergeRule), tableAccess),
		declare(nameUser, rewind, restricts, compared(&users, userName, mergeUser).only(hasLastingCutoff), tableUser, tableUserByName, tableUserCount, tablePresence),
		declare("email address ownership", rewind, restricts, compared(&addresses, nil, mergeAddress), tableAddress),
		declare("issuer", carry, none, compared(&issuerHistories, func(h *record.IssuerHistory) string { return h.Name }, mergeIssuer), tableIssuer),
		declare("erasure", rewind, restricts, compared(&erasures, nil, mergeRule), tableErasure, tableErasureCount),
		declare(nameRevokedNode, rewind, restricts, compared(&revokedNodes, func(r *record.RevokedNode) string { return r.Node }, mergeRevokedNode), tableRevokedNode, tableRevokedNodeCount),

		declare(nameConnection, carry, allows, compared(&connections, func(c *record.Connection) string { return connectionName(c.Key) }, mergeConnection), tableConnection, tableConnectionCount).refersTo(record.KindCredential),
		declare(nameApproval, carry, none, compared(&approvals, approvalName, mergeApproval), tableApproval,
			tableApprovalArguments, tableApprovalByState, tableApprovalByBinding, tableApprovalCount),
		declare("usage", carry, none, compared(&usages, func(u *record.Usage) string { return "of limit " + u.Limit }, mergeUsage), tableUsage, tableUsageCount),

		declare("directory user", carry, restricts, compared(&directoryUsers, nil, mergeDirectoryUser).only(always), tableDirectoryUser, tableDirectoryIndex),
		declare("directory group", carry, allows, compared(&directoryGroups, nil, mergeDirectoryGroup).only(always), tableDirectoryGroup),
		declare(nameDirectory, carry, none, compared(&directories, func(d *record.DirectorySummary) string { return d.Issuer }, mergeDirectory), tableDirectory),

		// A sign-in or a running task is valid only on its timeline, so a restore ends it. Of the later
		// tasks, only claims are carried forward.
		declare("sign-in", rewind, none, nil, tableSignIn, tableSignInCount),
		declare("task", carry, none, compared(&tasks, nil, mergeClaim).only((*record.Task).IsClaim), tableTask,
			tableTaskPage, tableTaskByUser, tableTaskByOwner, tableTaskByExpiry, tableTaskCount, tableTaskByBinding),
		declare("call", rewind, none, nil, tableCall, tableCallCount),
		declare("registry entry", rewind, none, nil, tableEntry, tableSessionEntryCount),
		declare("catalog", rewind, none, nil, tableSlice, tableSlicePage, tableStaging),
		declare("apply", rewind, none, nil, tableApplied, tableOwnership, tableStagedPlans, tablePlanPage),
		declare("audit log", rewind, none, nil, tableChangeLog, tableChangeRow, tableAuditHead, tableAuditNumbering, tableAuditLosses, tableSinkCursors),
		declare("usage history", rewind, none, nil, tableUserUsage, tableServerUsage, tableUsageHistory, tableTokenUsage, tableToolAges),
		declare("archive", rewind, none, nil, tableArchive, tableLabel, tableLabelCount),
		declare(nameFiles, carry, none, compared(&files, filesName, mergeFiles), tableFiles, tableFilesCount),
		declare("process move", rewind, none, nil, tableMoves),
		declare("origin check", rewind, none, nil, tableOriginCheck),
		declare("member", rewind, none, nil, tableMember, tableEpoch, tableClaim),
		declare("producer", rewind, none, nil, tableProducer, tableWindow, tableProducerOfNode),
		declare("idempotency key", rewind, none, nil, tableIdempotency, tableIdempotencyByExpiry, tableIdempotencyCount, tableIdempotencyCountByUser),
	)
}

// accessSettingsOnly compares record.Access without its counters, which every rule changes.
var accessSettingsOnly = table[record.Access]{redact: func(a *record.Access) string {
	*a = record.Access{Settings: a.Settings}
	return onCluster
}}

// Referrers returns the configuration objects that refer to id.
func (v *View) Referrers(id record.ObjectID) (ids []record.ObjectID, err error) {
	for _, k := range recordKinds() {
		if !slices.Contains(k.needs, id.Kind) || k.name == nameConnection { // a connection is part of its credential
			continue
		}
		for kv, err := range v.scan(k.prefix, prefixEnd(k.prefix)) {
			if err != nil {
				return nil, err
			}
			name, references, err := k.records.describe(kv)
			if err != nil {
				return nil, err
			}
			if slices.Contains(references, id) {
				ids = append(ids, record.ObjectID{Kind: k.name, Name: name})
			}
		}
	}
	return ids, nil
}

// TraitsOf returns the declaration of the named record kind.
func TraitsOf(kind string) record.Traits {
	for _, k := range recordKinds() {
		if k.name == kind {
			return k.Traits
		}
	}
	return record.Traits{}
}

// KindsWith returns the names of the record kinds that have the given effect on access.
func KindsWith(effect record.AccessEffect) (names []string) {
	for _, k := range recordKinds() {
		if k.Access == effect {
			names = append(names, k.name)
		}
	}
	return names
}
