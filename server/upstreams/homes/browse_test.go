package homes

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode/peer"
	"github.com/mcpraft/mcpraft/server/upstreams/process"
)

// A browsedHome is Ann's home on n1, with the Browsers of both nodes.
type browsedHome struct {
	*world
	dir           string
	local, remote *Browser
}

func newBrowsedHome(t *testing.T) *browsedHome {
	w := newWorld(t)
	h := w.save(w.n1, ann)
	w.sync()
	return &browsedHome{world: w, dir: h.dir, local: NewBrowser(w.n1), remote: NewBrowser(w.n2)}
}

func inAnnsHome(path string) HomePath { return HomePath{ID: ann, Path: []byte(path)} }

func (h *browsedHome) read(path string) ([]byte, error) {
	d, err := h.remote.Open(h.Context(), inAnnsHome(path))
	if err != nil {
		return nil, err
	}
	return readRest(h.Context(), d)
}

func readRest(ctx context.Context, d *Download) ([]byte, error) {
	var all []byte
	for {
		data, err := d.Next(ctx)
		if errors.Is(err, io.EOF) {
			return all, nil
		}
		if err != nil {
			return all, err
		}
		all = append(all, data...)
	}
}

func TestOnlyRegularFilesInTheHomeAreServed(t *testing.T) {
	h := newBrowsedHome(t)
	outside := t.TempDir()
	write(t, outside+"/secret", "not Ann's")
	write(t, h.dir+"/"+keptName, "")
	write(t, h.dir+"/empty", "")
	h.check(os.Symlink(outside+"/secret", h.dir+"/absolute"))
	h.check(os.Symlink("../"+ann.Owner()+markerSuffix, h.dir+"/relative"))
	h.check(os.Symlink(outside, h.dir+"/folder"))
	h.check(os.Link(outside+"/secret", h.dir+"/hard"))
	h.check(syscall.Mkfifo(h.dir+"/pipe", 0o600))

	page, err := h.remote.List(t.Context(), inAnnsHome(""), "")
	h.check(err)
	kinds := make(map[string]EntryKind)
	for _, entry := range page.Entries {
		kinds[string(entry.Name)] = entry.Kind
		if entry.Kind != KindFile && entry.Size+entry.Modified != 0 {
			t.Errorf("the listing describes the target of %s", entry.Name)
		}
	}
	want := map[string]EntryKind{
		"notes.txt": KindFile, "empty": KindFile, "pipe": KindSpecial,
		"absolute": KindLink, "relative": KindLink, "folder": KindLink, "hard": KindLink,
	}
	if !maps.Equal(kinds, want) {
		t.Errorf("the listing has %v, want %v", kinds, want)
	}

	for path, want := range map[string]string{"notes.txt": "milk", "empty": ""} {
		if data, err := h.read(path); err != nil || string(data) != want {
			t.Errorf("%s has %q: %v", path, data, err)
		}
	}
	rejected := []string{
		"absolute", "relative", "folder", "folder/secret", "hard", "pipe", "pipe/x", keptName, "./" + keptName,
		"..", "../" + ann.Owner() + markerSuffix, outside + "/secret", "a\x00b", strings.Repeat("a", maxPath+1),
	}
	for _, path := range rejected {
		if data, err := h.read(path); err == nil {
			t.Errorf("%.40q was served: %q", path, data)
		}
		if page, err := h.remote.List(t.Context(), inAnnsHome(path), ""); err == nil {
			t.Errorf("%.40q was listed: %v", path, page)
		}
	}
}

func TestAFileThatReplacesTheCheckedFileIsRejected(t *testing.T) {
	dir, outside := t.TempDir(), t.TempDir()
	write(t, outside+"/secret", "not Ann's")
	if err := os.Link(outside+"/secret", dir+"/file"); err != nil {
		t.Fatal(err)
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	file, err := root.Open("file")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if err := os.Remove(dir + "/file"); err != nil { // the open file has one link again
		t.Fatal(err)
	}
	write(t, dir+"/file", "harmless")
	if _, _, err := versionOf(root, "file", file); err == nil {
		t.Error("a file outside the home has passed the checks")
	}
}

func TestPagesListEachNameOnce(t *testing.T) {
	h := newBrowsedHome(t)
	h.check(os.Mkdir(h.dir+"/many", 0o700))
	var want []string
	for i := range 6 * pageSize {
		want = append(want, fmt.Sprint(i))
		write(t, filepath.Join(h.dir, "many", want[i]), "")
	}
	slices.Sort(want)
	var got []string
	for after := ""; ; {
		page, err := h.remote.List(t.Context(), inAnnsHome("many"), after)
		h.check(err)
		if len(page.Entries) != pageSize {
			t.Fatalf("a page has %d entries", len(page.Entries))
		}
		for _, entry := range page.Entries {
			got = append(got, string(entry.Name))
		}
		after = string(page.Next)
		if after == "" {
			break
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("the pages have %d names, want %d in order", len(got), len(want))
	}
}

func TestAChangeFailsARunningDownload(t *testing.T) {
	content := bytes.Repeat([]byte("0123456789"), ChunkSize/4)
	changes := map[string]func(h *browsedHome, path string){
		"truncated": func(h *browsedHome, path string) { h.check(os.Truncate(path, ChunkSize)) },
		"removed":   func(h *browsedHome, path string) { h.check(os.Remove(path)) },
		"replaced": func(h *browsedHome, path string) {
			write(h.T, path+".new", strings.Repeat("x", len(content)))
			h.check(os.Rename(path+".new", path))
		},
		"moved": func(h *browsedHome, _ string) { h.commit(&fsm.MoveFiles{ID: ann, From: "n1", To: "n2"}) },
	}
	for name, change := range changes {
		t.Run(name, func(t *testing.T) {
			h := newBrowsedHome(t)
			write(t, h.dir+"/large", string(content))
			if data, err := h.read("large"); err != nil || !bytes.Equal(data, content) {
				t.Fatalf("received %d of %d bytes: %v", len(data), len(content), err)
			}
			d, err := h.remote.Open(t.Context(), inAnnsHome("large"))
			h.check(err)
			change(h, h.dir+"/large")
			if data, err := readRest(t.Context(), d); err == nil || len(data) == len(content) {
				t.Errorf("received %d bytes: %v", len(data), err)
			}
		})
	}
}

func TestAWriteThatChangesNoTimeFailsADownload(t *testing.T) {
	h := newBrowsedHome(t)
	write(t, h.dir+"/mapped", strings.Repeat("x", 2*ChunkSize))
	file, err := os.OpenFile(h.dir+"/mapped", os.O_RDWR, 0)
	h.check(err)
	defer file.Close()
	memory, err := syscall.Mmap(int(file.Fd()), 0, 2*ChunkSize, syscall.PROT_WRITE|syscall.PROT_READ, syscall.MAP_SHARED)
	h.check(err)
	defer func() { h.check(syscall.Munmap(memory)) }()
	memory[0] = 'a' // only the first write to a page changes the times

	d, err := h.remote.Open(t.Context(), inAnnsHome("mapped"))
	h.check(err)
	memory[0] = 'b'
	if data, err := readRest(t.Context(), d); fault.Of(err) != fault.Conflict || len(data) == len(memory) {
		t.Errorf("received %d bytes: %v", len(data), err)
	}
}

func TestAnUnusedCopyIsNotServed(t *testing.T) {
	h := newBrowsedHome(t)
	h.check(os.CopyFS(h.n2.c.Dir, os.DirFS(h.n1.c.Dir)))
	if c, err := h.remote.serveRead(t.Context(), peer.From{}, readRequest{HomePath: inAnnsHome("notes.txt")}); err == nil {
		t.Errorf("n2 has served %q", c.Data)
	}
}

// An earlierRelease is a node whose peers lack every operation.
type earlierRelease struct{ Node }

func (earlierRelease) Call(context.Context, string, uint16, []byte) ([]byte, error) {
	return nil, fault.New(fault.Unsupported, "unknown operation")
}

func TestANodeOfAnEarlierReleaseIsNamed(t *testing.T) {
	h := newBrowsedHome(t)
	h.n2.node = earlierRelease{h.n2.node}
	if _, err := h.read("notes.txt"); err == nil || !strings.Contains(err.Error(), "node n1, which runs an earlier release") {
		t.Errorf("the error is %v", err)
	}
}

func TestAHomeThatCanHoldASharedKeyIsNotServed(t *testing.T) {
	h := newBrowsedHome(t)
	wantDenied := func(id record.FilesID, reason string) {
		t.Helper()
		_, err := h.remote.List(t.Context(), HomePath{ID: id}, "")
		if fault.Of(err) != fault.Forbidden || !strings.Contains(err.Error(), reason) {
			t.Errorf("the error is %v, want %q", err, reason)
		}
	}
	h.commit(&fsm.BindFiles{Files: record.Files{ID: bob, Node: "n1", Home: true}})
	wantDenied(bob, "older than")

	h.edit = func(c *process.Command, _ string) { c.Env = []string{"API_KEY=planted"} }
	wantDenied(ann, "has a shared key")
	started, err := h.open(h.n1, ann)
	h.check(err)
	c, _ := h.n1.command(t.Context(), &notes)
	h.check(started.RecordSharedKey(t.Context(), &notes, &c))
	h.edit = nil
	wantDenied(ann, "has had a shared key")
}
