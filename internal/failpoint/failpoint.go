// Package failpoint lets tests inject failures at named points in the program. A failpoint can
// return an error, wait, panic or exit the process. Killing a process at random rarely hits a
// narrow window, such as the one between an append and its acknowledgment; a failpoint always does.
//
//	if err := failpoint.Eval("logstore/store"); err != nil {
//		return err
//	}
//
// Without the failpoint build tag, [Eval] is an empty function that the compiler removes, and no
// setting can trigger a failure. Release binaries are built without the tag. Tests that need
// failpoints build with -tags failpoint.
//
// # Settings
//
// A process reads its failpoints from MCPRAFT_FAILPOINTS. A test can also call [Set].
//
//	raftnode/apply=sleep(5s);logstore/store=3#2*error(ENOSPC);admin/answer=exit(3)
//
// A term has the form [first#][count*]action. The action starts at hit number first (1-based;
// default 1) and applies to count hits (default all). The actions are:
//
//	error(TEXT)    Eval returns an error containing TEXT; if TEXT is ENOSPC or EIO,
//	               the error matches that system error
//	sleep(5s)      Eval returns nil after the duration; delay(5s) is a synonym
//	pause          Eval blocks until the point is set again or cleared, then returns nil
//	panic(TEXT)    Eval panics; TEXT is optional
//	exit(CODE)     the process exits immediately without cleanup, as if killed
//	off            no effect
//
// Use [Hook] to make a failpoint call a function.
//
// An unknown name is rejected with an error that lists the valid names.
package failpoint

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Variable is the environment variable that [FromEnvironment] reads.
const Variable = "MCPRAFT_FAILPOINTS"

// ErrInjected matches every injected error under errors.Is.
var ErrInjected = errors.New("injected by a failpoint")

// names maps every failpoint to a description of when it is reached. Names have the form
// PACKAGE/POINT. Add an entry for each new call to Eval.
var names = map[string]string{
	"admin/answer":         "a change is committed, before the caller is notified",
	"archive/sealed":       "a segment is sealed, before it is stored",
	"archive/stored":       "a segment is stored, before it is read back",
	"archive/verified":     "a segment is verified, before its labels are stored",
	"archive/labelled":     "a segment and its labels are stored, before the cluster records them",
	"archive/forgotten":    "a label is removed from the cluster, before its object is deleted",
	"archive/prune":        "a segment is deleted, before the next segment is deleted",
	"archive/advanced":     "a segment is recorded by the cluster, before the archiver is notified",
	"atrest/saving":        "new data keys are written, before the file is renamed",
	"atrest/saved":         "new data keys are durable, before they are used",
	"atrest/copied":        "a file is re-encrypted, before the copy is renamed",
	"atrest/renamed":       "the copy of a file is renamed, before the rename is durable",
	"atrest/settled":       "all data is re-encrypted, before the old data keys are removed",
	"raftnode/rewritten":   "the log is encrypted into a new file, before the file is renamed",
	"raftnode/replaced":    "the new log file is renamed, before the data keys record it",
	"raftnode/decrypted":   "all data is decrypted and node.json is updated, before the data keys are removed",
	"homearchive/copied":   "a home is copied for a backup, before it is uploaded",
	"homearchive/deleted":  "the archive of a home is deleted, before the prune or the discard continues",
	"homearchive/stored":   "the archive of a home is stored, before the cluster records it",
	"homearchive/recorded": "the archive of a home is recorded, before the home's marker names it",
	"homes/paused":         "the processes in a home are paused, before it is copied",
	"homes/begun":          "a move is recorded, before the processes in the home stop",
	"homes/chunk":          "the source of a move is about to send a part of the home",
	"homes/extracted":      "a received home is extracted, before its marker is written",
	"homes/marked":         "the marker of a received home is written, before the home is in place",
	"homes/installed":      "a received home is in place, before that is reported",
	"homes/sent":           "the target has a moving home, before the binding changes",
	"homes/moved":          "a home is bound to its target, before the source deletes its copy",
	"logstore/store":       "before log entries are written",
	"logstore/stored":      "log entries are durable, before Raft is notified",
	"raftnode/apply":       "entries are committed, before they are applied",
	"raftnode/applied":     "entries are applied, before waiters are notified",
	"raftnode/found":       "a restored data directory is complete, except for node.json",
	"raftnode/founding":    "a restored data directory is prepared, before its state is added",
	"raftnode/moving":      "a restore is about to move or remove one file of the data directory",
	"raftnode/install":     "a snapshot is received, before it is installed",
	"raftnode/marked":      "a snapshot is announced, before the state is replaced",
	"raftnode/installed":   "a snapshot is installed, before Raft is notified",
	"raftnode/propose":     "an envelope is full, before it is passed to Raft",
	"raftnode/snapshot":    "a snapshot is about to be taken",
	"recovery/rename":      "a recovered state is complete, before it is renamed",
	"recovery/segment":     "a segment of the log archive is replayed",
	"snapshot/file":        "a snapshot file is written, before it is renamed",
	"snapshot/files":       "the files of a backup are stored, before its manifest is stored",
	"snapshot/manifest":    "a backup is stored, before it is reported",
	"snapshot/prune":       "the manifest of a backup is deleted, before its files are deleted",
}

// check returns an error if name is not a known failpoint.
func check(name string) error {
	if _, ok := names[name]; ok {
		return nil
	}
	known := slices.Sorted(maps.Keys(names))
	return fmt.Errorf("unknown failpoint %q; valid names: %s", name, strings.Join(known, ", "))
}
