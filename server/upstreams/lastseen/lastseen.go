// Package lastseen remembers the latest tool list and command of each upstream that runs in its clients, so
// that an administrator can see them. Call [Open], and pass the messages of each process to [Store.Watch].
//
// The lists are only for display. No rule, catalog or cache may use them, because each process can have other
// tools. catalog.ClientLists records the tools for reviews. docs/format/client-process.md describes the file.
package lastseen

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/internal/storage/atrest"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
)

const (
	fileVersion = 1

	maxUpstreams = 128  // the oldest list is dropped
	maxTools     = 1000 // for each upstream
	maxName      = 128  // bytes of a name or title
	maxText      = 512  // bytes of a description or command
	maxFileBytes = 16 << 20
)

// A List is the latest tool list of an upstream.
type List struct {
	At      time.Time `json:"at"`
	Command string    `json:"command,omitempty"` // as the client has reported it, without secrets
	Tools   []Tool    `json:"tools"`             // sorted by name
}

// A Tool is one item of a List.
type Tool struct {
	Name        string `json:"name"`
	Title       string `json:"title,omitempty"`
	Description string `json:"description,omitempty"`
	Bytes       int    `json:"bytes"` // of the whole description and the input schema
}

type file struct {
	Version int             `json:"version"`
	Lists   map[string]List `json:"lists"` // by alias
}

// A Store holds the lists of one node. It is safe for concurrent use.
type Store struct {
	disk vfs.FS
	path string
	log  *slog.Logger

	saving sync.Mutex

	mu      sync.Mutex // never held during I/O
	lists   map[string]List
	unsaved bool
}

// Open returns the store in the file at path. It starts empty if it cannot read the file, because the next
// lists replace the content.
func Open(disk vfs.FS, path string, log *slog.Logger) *Store {
	s := &Store{disk: disk, path: path, log: log, lists: make(map[string]List)}
	f, err := disk.Open(path)
	if err == nil {
		defer f.Close()
		var lists map[string]List
		lists, err = decode(f)
		maps.Copy(s.lists, lists)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("cannot read the last tool lists of servers that run in their clients", "error", err)
	}
	return s
}

func decode(r io.Reader) (map[string]List, error) {
	var f file
	if err := json.NewDecoder(io.LimitReader(r, maxFileBytes)).Decode(&f); err != nil {
		return nil, err
	}
	if f.Version != fileVersion || len(f.Lists) > maxUpstreams {
		return nil, errors.New("the file has another format")
	}
	return f.Lists, nil
}

// Get returns the latest list of an upstream that was created at the given time. It ignores the list of an
// earlier upstream with the same alias.
func (s *Store) Get(alias string, created time.Time) (List, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if l, found := s.lists[alias]; found && !l.At.Before(created) {
		return l, true
	}
	return List{}, false
}

// Watch returns the functions for one connection to a process. received takes the messages of the process,
// and does not block. ended saves the lists, so that no call waits for the disk.
func (s *Store) Watch(alias, command string) (received func(message []byte), ended func()) {
	pages := make(map[string]Tool)
	return func(message []byte) {
		var m struct {
			Result struct {
				Tools []struct {
					Name, Title, Description string
					InputSchema              json.RawMessage
				}
				NextCursor string
			}
		}
		if !bytes.Contains(message, []byte(`"tools"`)) || json.Unmarshal(message, &m) != nil || m.Result.Tools == nil {
			return
		}
		for _, t := range m.Result.Tools {
			if name := cut(t.Name, maxName); name != "" && len(pages) < maxTools {
				pages[name] = Tool{name, cut(t.Title, maxName), cut(t.Description, maxText), len(t.Description) + len(t.InputSchema)}
			}
		}
		if m.Result.NextCursor == "" {
			tools := slices.SortedFunc(maps.Values(pages), func(a, b Tool) int { return cmp.Compare(a.Name, b.Name) })
			s.put(alias, List{At: time.Now().UTC(), Command: cut(command, maxText), Tools: tools})
			clear(pages)
		}
	}, s.save
}

// cut copies the start of text, so that a long text is not retained.
func cut(text string, limit int) string {
	return strings.Clone(safetext.Truncate(text, limit, ""))
}

func (s *Store) put(alias string, l List) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lists[alias], s.unsaved = l, true; len(s.lists) > maxUpstreams {
		delete(s.lists, slices.MinFunc(slices.Collect(maps.Keys(s.lists)), func(a, b string) int { return s.lists[a].At.Compare(s.lists[b].At) }))
	}
}

func (s *Store) save() {
	s.saving.Lock()
	defer s.saving.Unlock()
	s.mu.Lock()
	f, unsaved := file{fileVersion, maps.Clone(s.lists)}, s.unsaved
	s.unsaved = false
	s.mu.Unlock()
	if !unsaved {
		return
	}
	text, _ := json.Marshal(f) // plain data always encodes
	if err := atrest.ReplaceFile(s.disk, s.path, text); err != nil {
		s.log.Warn("cannot save the last tool lists of servers that run in their clients", "error", err)
	}
}
