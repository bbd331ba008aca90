package setup

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/clientfile"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/durable"
)

const (
	journalVersion  = 1
	maxJournalBytes = 16 << 20
)

// A journal records the changes of setup. It holds the secrets of the original entries. The clients' files
// take precedence; see run.scan.
type journal struct {
	Version int               `json:"version"`
	Started string            `json:"started,omitempty"` // digest of the inputs of the last service start
	Audit   bool              `json:"audit,omitempty"`   // setup has chosen the audit settings, which the user can change
	Tokens  map[string]string `json:"tokens"`            // by client
	Changes []*change         `json:"changes"`

	// Undone maps the names of restored stdio servers to their upstreams. A later move uses the same upstream,
	// so that its rules apply again.
	Undone map[string]string `json:"undone,omitempty"`

	// Choices holds the entries that the user has chosen to leave or to move.
	Choices []choice `json:"choices,omitempty"`

	path string
	text []byte   // as read; nil before the first run
	held *os.File // the lock
}

// A change is an edit of one client entry. It is saved before the edit, so only the client's file
// shows whether the edit took place.
type change struct {
	Client   string `json:"client"`
	File     string `json:"file"`
	Project  string `json:"project,omitempty"` // the directory to which the file limits the entry
	Name     string `json:"name"`
	Upstream string `json:"upstream,omitempty"` // "" for the entry that --merge adds
	Original string `json:"original,omitempty"` // a document with only the original entry; "" if there was none

	// Written holds the replacement, as a document like Original; "" if --merge removed the entry.
	// Previous is the replacement before the last update, which an interruption can leave in the file.
	Written  string `json:"written,omitempty"`
	Previous string `json:"previous,omitempty"`

	// Runs is runsInClient or runsInNode. It is "" for an entry of release 0.4 that is not converted
	// yet; see devnode.NeedsSetup.
	Runs    string `json:"runs,omitempty"`
	Sandbox bool   `json:"sandbox,omitempty"`

	// Pending is set while setup or its undo edits the entry. Without it, an original entry in the file
	// is one that the user has restored.
	Pending bool `json:"pending,omitempty"`

	// Adopted is set for an entry that setup has found but not written, until it has an upstream of its own.
	Adopted bool `json:"adopted,omitempty"`

	Values string `json:"values,omitempty"` // see move.values

	unconverted bool // a later run must try the conversion again
	lost        bool // the original entry is unknown; such a change is not saved
}

const (
	runsInClient = "client"
	runsInNode   = "node" // also for a server with a URL
)

// isMerged reports whether --merge has removed the entry.
func (c *change) isMerged() bool { return c.Written == "" }

func (c *change) wasStdio() bool {
	e, listed, _ := c.client().Get([]byte(c.Original), c.Name)
	return listed && e.URL == ""
}

func (c *change) client() clientfile.Client {
	client, _ := clientfile.Lookup(c.Client) // readJournal has checked the name
	return client.InProject(c.Project)
}

func (c *change) place() place { return place{c.Client, c.Project, c.Name} }

// matches reports whether the entry in doc equals one of the versions that c holds.
func (c *change) matches(doc []byte, versions ...string) bool {
	return slices.ContainsFunc(versions, func(version string) bool { return c.client().Same(doc, []byte(version), c.Name) })
}

func readJournal(path string) (*journal, error) {
	j := &journal{Version: journalVersion, Tokens: make(map[string]string), Undone: make(map[string]string), path: path}
	var err error
	if j.text, err = cli.ReadPrivate(path, maxJournalBytes); errors.Is(err, fs.ErrNotExist) {
		return j, nil
	} else if err != nil {
		return nil, err
	}
	unknown := func(c *change) bool { return c == nil || !slices.Contains(clientfile.Names(), c.Client) }
	if json.Unmarshal(j.text, j) != nil || j.Version != journalVersion || j.Tokens == nil || j.Undone == nil || slices.ContainsFunc(j.Changes, unknown) {
		return nil, fault.New(fault.Integrity, "cannot read %s: it is damaged, or a newer mcpraft wrote it", path).
			WithHint("upgrade mcpraft, or repair the file; if you rename it instead, the undo cannot restore merged entries or entries with a URL and headers")
	}
	return j, nil
}

// lock excludes other runs until unlock. It fails if another run has saved the journal since it was read.
func (j *journal) lock() (err error) {
	if err := durable.MkdirAll(durable.OS, filepath.Dir(j.path), 0o700); err != nil {
		return err
	}
	if err := os.WriteFile(j.path+".lock", nil, 0o600); err != nil {
		return err
	}
	j.held, err = lockFile(j.path + ".lock")
	if now, _ := cli.ReadPrivate(j.path, maxJournalBytes); errors.Is(err, syscall.EWOULDBLOCK) || !bytes.Equal(now, j.text) {
		return fault.New(fault.Conflict, "cannot continue: another setup command is changing this node").WithHint("wait for it to finish, and try again")
	}
	return err
}

func (j *journal) unlock() {
	if j.held != nil {
		j.held.Close()
		j.held = nil
	}
}

func (j *journal) save() error {
	saved := *j
	saved.Changes = slices.DeleteFunc(slices.Clone(j.Changes), func(c *change) bool { return c.lost })
	text, err := json.MarshalIndent(saved, "", "  ")
	if err != nil {
		return err
	}
	if len(text) > maxJournalBytes {
		return fault.New(fault.TooLarge, "cannot save the original entries: they exceed %d bytes", maxJournalBytes)
	}
	return writeDurably(j.path, text)
}

func (j *journal) find(file, project, name string) *change {
	for _, c := range j.Changes {
		if c.File == file && c.Project == project && c.Name == name {
			return c
		}
	}
	return nil
}

func (j *journal) forget(c *change) {
	j.Changes = slices.DeleteFunc(j.Changes, func(other *change) bool { return other == c })
}

// release forgets the change of an entry that no longer leads to the node.
func (j *journal) release(c *change) {
	if j.forget(c); c.wasStdio() && !c.Adopted {
		j.Undone[c.Name] = c.Upstream
	}
}

// uses reports whether an entry is moved to the upstream.
func (j *journal) uses(upstream string) bool {
	return slices.ContainsFunc(j.Changes, func(c *change) bool { return c.Upstream == upstream })
}

// archive writes the original entry of c to a file that --purge retains, and returns its path.
func (j *journal) archive(c *change) (string, error) {
	name := fmt.Sprintf("%s-%.4x%s", c.Client, sha256.Sum256([]byte(c.Original)), filepath.Ext(c.File))
	path := filepath.Join(filepath.Dir(j.path), "..", "backups", name)
	return path, writeDurably(path, []byte(c.Original))
}

// lockFile locks an existing file without waiting. Closing the result, or exiting, releases the lock.
func lockFile(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		f.Close()
		return nil, fmt.Errorf("cannot lock %s: %w", path, err)
	}
	return f, nil
}

// writeDurably atomically writes a private file that survives a power failure.
func writeDurably(path string, text []byte) error {
	if err := durable.MkdirAll(durable.OS, filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return cli.WritePrivate(path, text)
}
