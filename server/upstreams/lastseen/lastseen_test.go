package lastseen

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"os"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const golden = "testdata/version-1.json"

var quiet = slog.New(slog.DiscardHandler)

func TestTheLastCompleteListOutlastsARestart(t *testing.T) {
	disk := vfs.NewMem()
	received, ended := Open(disk, "lists", quiet).Watch("files", "npx files")
	for _, result := range []string{
		`{"tools":[{"name":"old"}]}`,
		`{"tools":[{"name":"write"}],"nextCursor":"2"}`, `{"capabilities":{"tools":{}}}`, `{"tools":[{"name":"read","inputSchema":{}}]}`,
		`{"structuredContent":{"tools":[{"name":"hammer"}]}}`, `{"tools":[{"name":"partial"}],"nextCursor":"2"}`,
	} {
		received([]byte(`{"jsonrpc":"2.0","id":1,"result":` + result + `}`))
	}
	ended()
	s := Open(disk, "lists", quiet)
	l, _ := s.Get("files", time.Time{})
	if got := fmt.Sprint(l.Command, l.Tools); got != "npx files[{read   2} {write   0}]" {
		t.Errorf("the list is %s", got)
	}
	if _, found := s.Get("files", l.At.Add(time.Second)); found {
		t.Error("a later upstream with the same alias has the list")
	}
}

func TestTheNumberOfListsIsLimited(t *testing.T) {
	s := Open(vfs.NewMem(), "lists", quiet)
	for i := range maxUpstreams + 1 {
		s.put(fmt.Sprint(i), List{At: time.Unix(int64(i), 0)})
	}
	if _, found := s.lists["0"]; found || len(s.lists) != maxUpstreams {
		t.Errorf("%d lists remain", len(s.lists))
	}
}

func TestTheFileFormatIsStable(t *testing.T) {
	want, _ := os.ReadFile(golden)
	s := Open(vfs.Default, golden, quiet)
	s.disk, s.path, s.unsaved = vfs.NewMem(), "lists", true
	s.save()
	f, err := s.disk.Open(s.path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if got, _ := io.ReadAll(f); !bytes.Equal(got, want) {
		t.Errorf("the file is %s, want %s", got, want)
	}
}

func FuzzDecode(f *testing.F) {
	text, _ := os.ReadFile(golden)
	f.Add(text)
	f.Fuzz(func(t *testing.T, text []byte) {
		if lists, err := decode(bytes.NewReader(text)); err != nil && lists != nil || len(lists) > maxUpstreams {
			t.Errorf("got %d lists and %v", len(lists), err)
		}
	})
}
