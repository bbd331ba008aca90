package fsm

import (
	"bytes"
	"cmp"
	"maps"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// A restore does not rewind the nodes' disks, so it carries the bindings of files forward, and with them the settings
// under which the upstreams use those files.

// successors returns the later states that have continued the restored history on the cluster's own disks, oldest
// first. A timeline that began while another still ran belongs to a copy, which has other disks.
func (c Merge) successors(restored *View) ([]*LaterState, error) {
	began, err := restored.RecoveredAt()
	if err != nil {
		return nil, err
	}
	byBeginning := func(a, b *LaterState) int {
		return cmp.Or(cmp.Compare(a.began, b.began), cmp.Compare(a.ended, b.ended))
	}
	var list []*LaterState
	end := c.Point
	for _, s := range slices.SortedStableFunc(slices.Values(c.Later), byBeginning) {
		if s.began == began || s.began >= end {
			list = append(list, s)
			end = max(end, s.ended)
		}
	}
	return list, nil
}

func filesName(f *record.Files) string { return FilesKey(f.ID.Alias, f.ID.Owner()) }

// mergeFiles stores the later binding. A home that has existed since the point retains the archive of the point, so
// that empty nodes get the files as they were then. It lists one difference for all homes of an upstream.
func mergeFiles(m *merging, own, later *record.Files) {
	id := cmp.Or(own, later).ID
	m.id.Name = "of upstream " + id.Alias
	own = cmp.Or(own, &record.Files{ID: id})
	next := *cmp.Or(later, &record.Files{ID: id})
	next.Transfer = own.Transfer
	next.Recovered = record.HomeRecovery{}

	sameLife := own.Node != "" && next.Node != "" && own.Created == next.Created
	keepsVersion := m.omitNewerFields(&next)
	atPoint, err := m.restored.Files(0, id.Alias, id.Owner())
	m.t.fail(err)
	wasArchived := !atPoint.Archive.ID.IsZero() && !atPoint.Archive.Damaged
	if next.Home && atPoint.Created == next.Created && wasArchived {
		next.Archive = atPoint.Archive
	} else if err := m.reseal(record.PurposeHomeArchive, next.ArchiveBinding(), &next.Archive.Key); err != nil {
		next.Archive = record.HomeArchive{}
		m.list(Unresolved, "have later archives that cannot be decrypted, so only their nodes have them: "+err.Error())
	}
	if sameLife && own.Node == next.Node {
		next.Recovered = own.Recovered
	}
	if next.Node == "" {
		next.Transfer = record.HomeTransfer{}
	}
	if bytes.Equal(m.t.encode(own), m.t.encode(&next)) {
		return
	}

	if !keepsVersion && m.t.meta.ClusterVersion < m.later.version {
		m.t.fail(m.t.applyRecovered(&SetClusterVersion{Version: m.later.version}))
	}
	m.t.action = ""
	m.t.saveFiles(own.Node, &next)
	switch {
	case own.Node != "" && !sameLife:
		m.list(Carried, "that were discarded stay discarded")
	case own.Node == "" && next.Node != "":
		m.list(Carried, "that were created later remain")
	case own.Node != next.Node:
		m.list(Carried, "that were moved stay on their new nodes")
	}
}

// omitNewerFields reports whether f can be stored without ending the version hold of the restored state. If so, it
// clears the fields that need HomeArchivesSince. The nodes archive the homes again when the hold has ended.
func (m *merging) omitNewerFields(f *record.Files) bool {
	version := m.t.meta.ClusterVersion
	if version < filesSince || version >= HomeArchivesSince {
		return false
	}
	hold, err := m.restored.VersionHold()
	m.t.fail(err)
	needsArchive := m.Homes != nil && m.Homes.NewMachine
	wasTransferred := slices.ContainsFunc(f.Former, record.FormerFiles.FollowsTransfer)
	needsNewerFields := wasTransferred || f.Discarded != 0 || !f.ID.Holder.IsZero()
	if hold == nil || needsArchive || needsNewerFields {
		return false
	}
	f.FirstUsed = 0
	f.Created = 0
	f.Archive = record.HomeArchive{}
	return true
}

// An upstreamWithFiles is the latest version of an upstream whose files are bound.
type upstreamWithFiles struct {
	record.Upstream
	state    *LaterState
	hasHomes bool // otherwise, it only has paths outside the homes
}

// upstreamsWithFiles returns the upstreams that have files in the last of states, in order of their aliases.
func (m *merging) upstreamsWithFiles(states []*LaterState) (list []upstreamWithFiles) {
	if len(states) == 0 {
		return nil
	}
	latest := states[len(states)-1]
	hasHomes := make(map[string]bool)
	for _, key := range slices.Sorted(maps.Keys(latest.tables[tableFiles])) {
		f := decodeRecord[record.Files](m.t, []byte(key), latest.tables[tableFiles][key])
		if f != nil && f.Node != "" {
			hasHomes[f.ID.Alias] = hasHomes[f.ID.Alias] || f.Home
		}
	}
	for _, alias := range slices.Sorted(maps.Keys(hasHomes)) {
		key := upstreams.keyOf(0, alias)
		u := decodeRecord[record.Upstream](m.t, key, latest.get(key))
		if u != nil && u.Files == record.FilesKeep {
			list = append(list, upstreamWithFiles{Upstream: *u, state: latest, hasHomes: hasHomes[alias]})
		}
	}
	return list
}

// serveFiles keeps each upstream from starting without its files, and the files from passing to another upstream.
// It runs before the other changes are merged, and again afterward, when final is set. Only then is it known whether
// the later settings fit the restored version.
func (m *merging) serveFiles(list []upstreamWithFiles, final bool) {
	for _, later := range list {
		m.later = later.state
		m.id = record.ObjectID{Kind: record.KindUpstream, Name: later.Alias}
		own, revision := m.t.upstream(later.Alias)
		if own == nil && !final {
			m.storeDisabled(later.Upstream, 0, "was added")
		}
		if own == nil {
			continue
		}
		next, change := later.settingsFor(*own)
		switch {
		case change == "":
		case own.Transport == later.Transport && next.Validate() == nil:
			put := &PutUpstream{Upstream: next, IfRevision: revision}
			m.preserve(Carried, change, func() error { return m.t.applyRecovered(put) })
		case final:
			m.storeDisabled(later.Upstream, revision, "cannot use its files in the restored version")
		}
	}
}

// settingsFor returns own with the settings that the files of later need. change is "" if own has them.
func (later *upstreamWithFiles) settingsFor(own record.Upstream) (next record.Upstream, change string) {
	next = own
	otherMode := later.hasHomes && sessionModeOf(&own) != sessionModeOf(&later.Upstream)
	if otherMode || own.Files != later.Files || own.NodeHome != later.NodeHome {
		next.Files = later.Files
		next.NodeHome = later.NodeHome
		next.Recovery = later.Recovery
		change = "has files, so it retains its later settings for them"
	}
	if otherMode {
		next.SessionMode = later.SessionMode
		change = "has homes, so it retains the isolation " + sessionModeOf(&next)
	}
	if own.Disabled {
		return next, change
	}
	enable := "; to use it, run: mcpraft upstreams enable " + own.Alias
	if ranksHigher(sessionModeOf(&own), sessionModeOf(&next), record.ModeShared, record.ModePerPrincipal, record.ModePerSession, record.ModePerCall) {
		next.Disabled = true
		change += ", and is disabled because that shares more" + enable
	}
	if own.Created != later.Created && own.Compare(&later.Upstream).Has(record.ClassAddress) {
		next.Disabled = true
		change = "is disabled, because it would get the files of a later server with its name" + enable
	}
	return next, change
}

// storeDisabled stores the later version of an upstream, so that its files keep their owner.
func (m *merging) storeDisabled(u record.Upstream, revision uint64, reason string) {
	u.Disabled = true
	change := reason + ", and is stored disabled in its later version, because it has files; " +
		"to use it, run: mcpraft upstreams enable " + u.Alias + "; to list the files, run: mcpraft upstreams files " + u.Alias
	m.preserve(Carried, change, func() error {
		put := &PutUpstream{Upstream: u, IfRevision: revision}
		put.Upstream.Locks = nil // a command adds only one
		if err := m.putWithReferences(&u, put); err != nil {
			return err
		}
		m.copyLocks(&u)
		return nil
	})
}

// copyLocks gives the stored upstream the lock files of its later version.
func (m *merging) copyLocks(later *record.Upstream) {
	for _, lock := range later.Locks {
		for _, key := range lockKeys(0, later.Alias, &lock) {
			m.t.put(key, m.later.get(key))
		}
	}
	stored, _ := m.t.upstream(later.Alias)
	next := *stored
	next.Locks = later.Locks
	m.t.action = ""
	upstreams.put(m.t, stored, &next)
}
