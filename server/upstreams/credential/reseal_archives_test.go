package credential

import (
	"fmt"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/test/model/solo"
)

func allFiles(t *testing.T, replica *solo.Replica) (list []record.Files) {
	t.Helper()
	view, err := replica.Machine.View()
	if err != nil {
		t.Fatal(err)
	}
	defer view.Close()
	for f, err := range view.AllFiles(0, "", "") {
		if err != nil {
			t.Fatal(err)
		}
		list = append(list, f)
	}
	return list
}

func TestTheKeysOfArchivesAreResealed(t *testing.T) {
	replica := solo.New(t)
	ring := &sealer{key: "k1"}
	notes := record.Upstream{Alias: "notes", Transport: record.TransportStdio, Command: "notes", SessionMode: record.ModePerPrincipal, Files: record.FilesKeep}
	replica.Must(t, self, &fsm.PutUpstream{Upstream: notes})
	for i := range resealBatch + 2 {
		id := record.FilesID{Alias: "notes", User: record.Principal{Issuer: "corp", Subject: fmt.Sprint(i)}}
		replica.Must(t, self, &fsm.BindFiles{Files: record.Files{ID: id, Node: solo.Node, Home: true}})
	}
	for i, f := range allFiles(t, replica) {
		f.Archive.ID = record.ID{1}
		f.Archive.Key, _ = ring.Seal(record.PurposeHomeArchive, []byte(f.ArchiveBinding()), []byte(f.ID.Owner()))
		if i == 0 {
			f.Archive.Key = []byte("lost")
		}
		replica.Must(t, self, &fsm.RecordHomeArchive{ID: f.ID, Node: f.Node, Since: f.Since, Archive: f.Archive})
	}

	ring.key = "k2"
	if err := node(replica, ring, "a").resealAll(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	list := allFiles(t, replica)
	late := fsm.ResealedArchive{Home: list[1].ID, Archive: record.ID{2}, Key: []byte("of a replaced archive")}
	replica.Must(t, self, &fsm.ResealHomeArchives{Archives: []fsm.ResealedArchive{late}})
	for _, f := range allFiles(t, replica)[1:] {
		key, err := ring.Open(record.PurposeHomeArchive, []byte(f.ArchiveBinding()), f.Archive.Key)
		if err != nil || string(key) != f.ID.Owner() || !ring.Current(f.Archive.Key) {
			t.Fatalf("the key is sealed as %q: %v", f.Archive.Key, err)
		}
	}
}
