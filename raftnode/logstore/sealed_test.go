package logstore_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/atrest"
	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/raftnode/logstore"
)

func TestSealedEntriesOpenOnlyAsAndWhereTheyWereStored(t *testing.T) {
	path := filepath.Join(t.TempDir(), "raft.db")
	base, err := logstore.OpenBolt(path)
	if err != nil {
		t.Fatal(err)
	}
	keys, err := atrest.New(vfs.NewMem(), atrest.Settings{})
	if err != nil {
		t.Fatal(err)
	}
	log := logstore.Seal(base, keys, path)
	defer log.Close()
	entry := raft.Log{Index: 1, Term: 2, Data: []byte("planted"), Extensions: []byte{1, 2, 3, 4, 5}}
	var stored, read raft.Log
	if err := errors.Join(log.StoreLog(&entry), base.GetLog(1, &stored), log.GetLog(1, &read)); err != nil {
		t.Fatal(err)
	}
	if string(read.Data) != "planted" || !bytes.Equal(read.Extensions, entry.Extensions) || string(entry.Data) != "planted" {
		t.Errorf("stored %+v, read %+v", entry, read)
	}
	if file, _ := os.ReadFile(path); len(file) == 0 || bytes.Contains(file, entry.Data) || !bytes.Equal(stored.Extensions, []byte{0x80}) {
		t.Errorf("the file has the plaintext, or the extension %x", stored.Extensions)
	}
	for name, change := range map[string]func(*raft.Log){
		"moved":      func(l *raft.Log) { l.Index++ },
		"other term": func(l *raft.Log) { l.Term++ },
		"other type": func(l *raft.Log) { l.Type++ },
		"cut":        func(l *raft.Log) { l.Data = l.Data[:20] },
		"plain":      func(l *raft.Log) { *l = entry },
	} {
		changed := stored
		change(&changed)
		if err := base.StoreLog(&changed); err != nil {
			t.Fatal(err)
		}
		if err := log.GetLog(changed.Index, &read); fault.Of(err) != fault.Integrity || !strings.Contains(err.Error(), "damaged on disk") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestALongLogIsMeasuredBySamples(t *testing.T) {
	base, err := logstore.OpenBolt(filepath.Join(t.TempDir(), "raft.db"))
	if err != nil {
		t.Fatal(err)
	}
	defer base.Close()
	keys, err := atrest.New(vfs.NewMem(), atrest.Settings{})
	if err != nil {
		t.Fatal(err)
	}
	var entries []*raft.Log
	for i := range uint64(3001) {
		entries = append(entries, &raft.Log{Index: i + 1, Data: make([]byte, 1000)})
	}
	log := logstore.Seal(base, keys, "")
	if err := errors.Join(base.StoreLogs(entries[:1000]), log.StoreLogs(entries[1000:])); err != nil {
		t.Fatal(err)
	}
	under := atrest.Measure(atrest.Part{Measure: log.Measure})
	if plain, sealed := under[seal.KeyID{}], under[keys.Report().Keys[0].ID()]; plain/100_000 != 10 || sealed/100_000 != 20 {
		t.Errorf("%d bytes are plain and %d sealed, want about one and two million", plain, sealed)
	}
}
