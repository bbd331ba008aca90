package logstore

import (
	"path/filepath"
	"reflect"
	"testing"
)

// TestBoltSyncsEveryCommit checks bbolt's settings, because only a power loss reveals a missing
// fsync. raft-boltdb does not export its database.
func TestBoltSyncsEveryCommit(t *testing.T) {
	b, err := openBolt(filepath.Join(t.TempDir(), "log"), false)
	if err != nil {
		t.Fatal(err)
	}
	db := reflect.ValueOf(b.store).Elem().FieldByName("conn").Elem()
	for _, setting := range []string{"NoSync", "NoGrowSync"} {
		if db.FieldByName(setting).Bool() {
			t.Errorf("the log is opened with %s", setting)
		}
	}
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
}
