package fsm

import (
	"iter"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// filesSince is the cluster version from which the files of stdio servers bind their processes to a node.
const filesSince = 8

var files = table[record.Files]{
	key: func(scope record.Scope, f *record.Files) []byte { return filesKey(scope, f.ID.Alias, f.ID.Owner()) },
	redact: func(f *record.Files) string {
		f.Former = nil
		f.Transfer = record.HomeTransfer{}
		f.Archive.Key = nil
		return record.KindUpstream + "/" + f.ID.Alias
	},
}

// FilesKey returns the key by which files are ordered, and by which a Change names them.
func FilesKey(alias, owner string) string { return alias + "/" + owner }

func filesKey(scope record.Scope, alias, owner string) []byte {
	return tableFiles.textKey(scope, FilesKey(alias, owner))
}

// Files returns the record for one owner at an upstream. It returns the zero value if there is none.
func (v *View) Files(scope record.Scope, alias, owner string) (f record.Files, err error) {
	_, err = v.read(filesKey(scope, alias, owner), &f)
	return f, err
}

// AllFiles lists the records of an upstream, or of all upstreams if alias is empty. behind is a FilesKey.
func (v *View) AllFiles(scope record.Scope, alias, behind string) iter.Seq2[record.Files, error] {
	if alias != "" {
		alias = FilesKey(alias, "")
	}
	lower, upper := prefixPage(tableFiles.key(scope), alias, behind)
	return viewRecords[record.Files](v, lower, upper)
}

func (t *tx) files(id record.FilesID) record.Files {
	if f := files.get(t, filesKey(t.scope, id.Alias, id.Owner())); f != nil {
		return *f
	}
	return record.Files{ID: id}
}

// saveFiles stores f, which was bound to the node was, and counts the users who have files.
func (t *tx) saveFiles(was string, f *record.Files) {
	count := tableFilesCount.textKey(t.scope, f.ID.Alias)
	switch {
	case f.ID.Shared():
	case was == "" && f.Node != "":
		t.addCount(count, 1)
	case was != "" && f.Node == "":
		t.addCount(count, -1)
	}
	if f.Node == "" && len(f.Former) == 0 && f.Discarded == 0 {
		files.drop(t, files.key(t.scope, f))
	} else {
		files.put(t, nil, f)
	}
}

// discarded returns f without its binding. Its archives and its retained copies are to be deleted.
func (t *tx) discarded(f record.Files) record.Files {
	rest := record.Files{ID: f.ID, Former: f.Former, Discarded: f.Discarded}
	if t.mayHaveArchives(&f) {
		rest.Discarded = t.now
	}
	for i, former := range rest.Former {
		if former.FollowsTransfer() {
			rest.Former[i] = record.FormerFiles{Node: former.Node, At: t.now}
		}
	}
	return rest
}

// BindFiles records that a node has files. If that node has them already, it adds to the record.
type BindFiles struct {
	Files record.Files `cbor:"1,keyasint"`
}

func (*BindFiles) kind() kind { return kindBindFiles }

func (c *BindFiles) validate() error { return c.Files.Validate() }

func (c *BindFiles) apply(t *tx) Outcome {
	found := &c.Files
	f := t.files(found.ID)
	was := f.Node
	alias := f.ID.Alias
	u, _ := t.upstream(alias)
	switch _, former := f.FormerOn(found.Node); {
	case u == nil || u.Files != record.FilesKeep || !f.ID.Shared() && u.SessionMode != record.ModePerPrincipal:
		return reject(fault.Precondition, "upstream %s no longer keeps these files", quote(alias))
	case former:
		return reject(fault.Conflict, "the files on node %s were moved or discarded", found.Node)
	case was != "" && was != found.Node:
		return reject(fault.Conflict, "the files are on node %s", was)
	case was == "" && t.count(tableFilesCount.textKey(t.scope, alias)) >= record.MaxFileUsers:
		return reject(fault.Quota, "upstream %s has reached the limit of %d users with files", quote(alias), record.MaxFileUsers)
	case was == "":
		f.Node = found.Node
		f.Since = t.now
		f.FirstUsed = found.FirstUsed
		if t.meta.ClusterVersion >= HomeArchivesSince {
			f.Created = t.now
		}
	}
	f.Home = f.Home || found.Home
	f.Written = f.Written || found.Written
	for _, path := range found.Paths {
		if !slices.Contains(f.Paths, path) && len(f.Paths) < record.MaxFilePaths {
			f.Paths = append(f.Paths, path)
		}
	}
	t.saveFiles(was, &f)
	return accept()
}

func (*BindFiles) rejections() []rejection {
	return []rejection{
		{fault.Precondition, "the upstream does not keep such files"},
		{fault.Conflict, "another node has the files, or this node must give them up first"},
		{fault.Quota, "the upstream has too many users with files"},
	}
}

// MoveFiles binds files to the node that has received a copy, or discards them.
type MoveFiles struct {
	ID   record.FilesID `cbor:"1,keyasint"`
	From string         `cbor:"2,keyasint"`
	To   string         `cbor:"3,keyasint,omitempty"` // "" discards the files

	Others []string `cbor:"4,keyasint,omitempty"` // without To, the other nodes that delete any copy
}

func (*MoveFiles) kind() kind { return kindMoveFiles }

func (c *MoveFiles) validate() error {
	if len(c.Others) > MaxBatchItems || c.To != "" && len(c.Others) > 0 {
		return fault.New(fault.Invalid, "invalid move: only a discard names other nodes, and at most %d", MaxBatchItems)
	}
	for _, node := range append([]string{c.From}, c.Others...) {
		if err := record.ValidNode(node); err != nil {
			return err
		}
	}
	return c.ID.Validate()
}

func (c *MoveFiles) apply(t *tx) Outcome {
	if t.actor.Issuer == record.NodeIssuer { // in logs before cluster version 9, it follows an erasure of the user
		t.action = ""
	}
	f := t.files(c.ID)
	switch {
	case f.Node != c.From:
		return reject(fault.Precondition, "the files of upstream %s are no longer on node %s", quote(c.ID.Alias), c.From)
	case c.To == "":
		f = t.discarded(f)
	case t.member(c.To) == nil:
		return reject(fault.NotFound, "node %s is not a member", quote(c.To))
	default:
		f.Node = c.To
		f.Since = t.now
		f.Transfer = record.HomeTransfer{}
		f.Recovered = record.HomeRecovery{}
	}
	for _, node := range append([]string{c.From}, c.Others...) {
		f.Former = withFormer(f.Former, record.FormerFiles{Node: node, At: t.now, Moved: c.To != ""})
	}
	f.Former = withoutFormer(f.Former, c.To)
	t.saveFiles(c.From, &f)
	return accept()
}

func (*MoveFiles) rejections() []rejection {
	return []rejection{{fault.Precondition, "the files are not on From"}, {fault.NotFound, "To is not a member"}}
}

// withFormer replaces the entry of a node in list.
func withFormer(list []record.FormerFiles, former record.FormerFiles) []record.FormerFiles {
	return append(withoutFormer(list, former.Node), former)
}

func withoutFormer(list []record.FormerFiles, node string) []record.FormerFiles {
	return slices.DeleteFunc(list, func(e record.FormerFiles) bool { return e.Node == node })
}

// ClearFiles records that a node has given up its copy of the files.
type ClearFiles struct {
	ID     record.FilesID     `cbor:"1,keyasint"`
	Former record.FormerFiles `cbor:"2,keyasint"`
}

func (*ClearFiles) kind() kind { return kindClearFiles }

func (c *ClearFiles) validate() error { return c.ID.Validate() }

func (c *ClearFiles) apply(t *tx) Outcome {
	if f := t.files(c.ID); slices.Contains(f.Former, c.Former) {
		f.Former = withoutFormer(f.Former, c.Former.Node)
		t.saveFiles(f.Node, &f)
	}
	return accept()
}

func (*ClearFiles) rejections() []rejection { return nil }

// checkFiles rejects the change from old to next if files would no longer be served. next is nil for a removal.
// Paths outside the homes stay in use under any isolation. With files: discard, they are on network storage.
func (t *tx) checkFiles(old, next *record.Upstream) Outcome {
	if old == nil || old.Files != record.FilesKeep || t.recovering {
		return accept()
	}
	action, strandsPaths := "remove", true
	switch {
	case next == nil:
	case next.Files != record.FilesKeep:
		action, strandsPaths = "stop keeping the files of", next.Files == "" || next.MovesOnFailure()
	case next.NodeHome && !old.NodeHome:
		action = "replace the homes of"
		strandsPaths = false
	case next.SessionMode != old.SessionMode && !(next.SharesProcess() && old.SharesProcess()):
		action, strandsPaths = "change the isolation of", false
	default:
		return accept()
	}
	shared := t.files(record.FilesID{Alias: old.Alias})
	if t.count(tableFilesCount.textKey(t.scope, old.Alias)) > 0 || shared.Home || shared.Written && strandsPaths {
		return reject(fault.Conflict, "cannot %s upstream %s: it has files; to list them, run: mcpraft upstreams files %s; "+
			"to give them up, disable the upstream and run: mcpraft upstreams files %[3]s --discard", action, quote(old.Alias), old.Alias)
	}
	return accept()
}

// bindEarlierFiles binds an upstream to the node that has its data, unless it is bound.
func (t *tx) bindEarlierFiles(alias, node string) {
	f := t.files(record.FilesID{Alias: alias})
	if f.Node != "" {
		return
	}
	f.Node = node
	f.Since = t.now
	f.Written = true
	t.saveFiles("", &f)
}

// unbindPaths drops the binding of an upstream that is removed, or that no longer keeps files.
func (t *tx) unbindPaths(alias string) {
	if f := t.files(record.FilesID{Alias: alias}); f.Node != "" {
		rest := t.discarded(f)
		t.saveFiles(f.Node, &rest)
	}
}
