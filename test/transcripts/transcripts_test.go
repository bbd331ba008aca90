package transcripts

import (
	"errors"
	"flag"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/mcpraft/mcpraft/server/observability/auditstore"
	"github.com/mcpraft/mcpraft/test/model/cluster"
)

var rewrite = flag.Bool("rewrite", false, "write the transcripts as they go now")

func TestTranscripts(t *testing.T) {
	initCompressor(t)
	err := filepath.WalkDir(".", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".txt" {
			return err
		}
		t.Run(strings.TrimSuffix(path, ".txt"), func(t *testing.T) {
			t.Parallel()
			want, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			var got string
			synctest.Test(t, func(t *testing.T) { got = perform(t, string(want)) })
			switch {
			case got == string(want):
			case *rewrite:
				if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
					t.Fatal(err)
				}
			default:
				t.Errorf("it goes otherwise now; if that is right, run go test ./test/transcripts -rewrite\n%s", difference(string(want), got))
			}
		})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// initCompressor writes an audit block outside any bubble. The shared compressor creates a channel
// on first use, and a channel from one bubble cannot be used in another.
func initCompressor(t *testing.T) {
	w, err := auditstore.Plain.Open(t.TempDir(), auditstore.Chain{Cluster: cluster.ID, Name: "n1"})
	if err != nil {
		t.Fatal(err)
	}
	appendErr := w.Append(&auditstore.Row{Time: 1, Action: "tools.call"})
	_, sealErr := w.Seal()
	if err := errors.Join(appendErr, sealErr, w.Close()); err != nil {
		t.Fatal(err)
	}
}

// difference is the first line that differs, with what led to it.
func difference(want, got string) string {
	w, g := strings.Split(want, "\n"), strings.Split(got, "\n")
	at := 0
	for at < min(len(w), len(g))-1 && w[at] == g[at] {
		at++
	}
	before := at
	for before > 0 && strings.HasPrefix(w[before], " ") {
		before--
	}
	return strings.Join(w[before:at], "\n") + "\nwas: " + w[at] + "\nnow: " + g[at]
}
