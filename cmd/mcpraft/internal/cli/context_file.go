package cli

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/strictyaml"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/net/netdial"
	"github.com/mcpraft/mcpraft/internal/storage/durable"
	"github.com/mcpraft/mcpraft/internal/text/savedfile"
	"github.com/mcpraft/mcpraft/internal/text/shell"
)

// maxContextFile limits the contexts file, in bytes.
const maxContextFile = 1 << 20

// A SavedContext holds the connection settings for one cluster.
type SavedContext struct {
	Addresses []string `yaml:"addresses"`         // admin API addresses, tried in order
	Token     string   `yaml:"token,omitempty"`   // bearer token
	CAFile    string   `yaml:"ca_file,omitempty"` // CAs for https addresses; empty means the system roots
	MCP       []string `yaml:"mcp,omitempty"`     // base URLs of MCP ports or a load balancer; empty means as advertised

	SignIn *SavedSignIn `yaml:"sign_in,omitempty"` // nil unless the user has signed in with a browser

	// CommandFile is the file from which the nodes of a local dev cluster read commands.
	CommandFile string `yaml:"command_file,omitempty"`
}

// Gone reports whether c belongs to an ephemeral dev cluster that has exited.
func (c *SavedContext) Gone() bool {
	if c.CommandFile == "" {
		return false
	}
	_, err := os.Stat(filepath.Dir(c.CommandFile))
	return errors.Is(err, fs.ErrNotExist)
}

// Answers reports whether the first address of c accepts connections.
func (c *SavedContext) Answers() bool {
	addr := FirstNonEmpty(c.Addresses...)
	if _, rest, ok := strings.Cut(addr, "://"); ok {
		addr = rest
	}
	nc, err := netdial.Dialer{Timeout: time.Second}.DialContext(context.Background(), "tcp", addr)
	if err != nil {
		return false
	}
	nc.Close()
	return true
}

// Contexts represents contexts.yaml in mcpraft's user configuration directory. The file holds
// tokens, so it has mode 0600. It is replaced atomically.
type Contexts struct {
	Current string                  `yaml:"current,omitempty"` // used when --context and MCPRAFT_CONTEXT are absent
	Saved   map[string]SavedContext `yaml:"contexts"`

	path   string
	loaded map[string]string // the refresh tokens that were read, by context
}

// LoadContexts reads the contexts file. The result is empty if the file is missing or the user,
// such as a service account, has no home directory.
func (a *App) LoadContexts() (*Contexts, error) {
	dir, err := a.ConfigDir()
	if err != nil {
		return &Contexts{Saved: make(map[string]SavedContext)}, nil //nolint:nilerr // Save reports it
	}
	return readContexts(filepath.Join(dir, "contexts.yaml"))
}

func readContexts(path string) (*Contexts, error) {
	c := &Contexts{Saved: make(map[string]SavedContext), path: path, loaded: make(map[string]string)}
	text, err := ReadPrivate(c.path, maxContextFile)
	if errors.Is(err, fs.ErrNotExist) {
		return c, nil
	}
	if err != nil {
		return nil, err
	}
	if err := (strictyaml.Rules{AllowEmpty: true}).Unmarshal(text, c); err != nil {
		e := strictyaml.Fault(c.path, err)
		return nil, e.WithHint("%s", FirstNonEmpty(e.Hint, "correct the file, or remove it and start over"))
	}
	if c.Saved == nil {
		c.Saved = make(map[string]SavedContext)
	}
	for name, saved := range c.Saved {
		if saved.SignedIn() {
			c.loaded[name] = saved.SignIn.RefreshToken
		}
	}
	return c, nil
}

// lockContexts waits until no other process is changing the contexts file at path.
func lockContexts(path string) (unlock func(), err error) {
	if err := durable.MkdirAll(durable.OS, filepath.Dir(path), 0o700); err != nil {
		return nil, err
	}
	dir, err := os.Open(filepath.Dir(path)) // the file itself is replaced
	if err != nil {
		return nil, err
	}
	_ = syscall.Flock(int(dir.Fd()), syscall.LOCK_EX) // some network file systems have no locks; the grace period of refresh tokens then applies
	return func() { dir.Close() }, nil
}

// Save atomically replaces the contexts file. It retains tokens that another process has renewed in
// the meantime, because using a replaced refresh token ends the sign-in.
func (c *Contexts) Save() error {
	if c.path == "" {
		return fault.New(fault.Invalid, "cannot save contexts: neither HOME nor XDG_CONFIG_HOME is set").
			WithHint("set one of them, or use MCPRAFT_ADDR and MCPRAFT_TOKEN instead of a context")
	}
	unlock, err := lockContexts(c.path)
	if err != nil {
		return err
	}
	defer unlock()
	if now, err := readContexts(c.path); err == nil { // a damaged file is replaced
		for name, saved := range c.Saved {
			if newer, ok := now.Saved[name]; ok && saved.SignedIn() && saved.SignIn.RefreshToken == c.loaded[name] {
				saved.Token, saved.SignIn = newer.Token, newer.SignIn
				c.Saved[name] = saved
			}
		}
	}
	return c.write()
}

// write replaces the contexts file. The caller must hold its lock.
func (c *Contexts) write() error {
	text, err := strictyaml.Marshal(c)
	if err != nil {
		return err
	}
	return WritePrivate(c.path, text)
}

// Names returns the context names in alphabetical order.
func (c *Contexts) Names() []string { return slices.Sorted(maps.Keys(c.Saved)) }

// Get returns the named context.
func (c *Contexts) Get(name string) (SavedContext, error) {
	saved, ok := c.Saved[name]
	if ok {
		return saved, nil
	}
	e := fault.New(fault.NotFound, "context %q not found", name)
	if len(c.Saved) == 0 {
		return saved, e.WithHint("create a context with mcpraft context add NAME --addr HOST:PORT --token-file FILE, or start a local cluster with mcpraft dev")
	}
	return saved, e.WithHint("the saved contexts are: %s", strings.Join(c.Names(), ", "))
}

// ConfigDir returns mcpraft's subdirectory of the user configuration directory.
func (a *App) ConfigDir() (string, error) {
	if dir := a.Getenv("XDG_CONFIG_HOME"); filepath.IsAbs(dir) {
		return filepath.Join(dir, "mcpraft"), nil
	}
	dir, err := os.UserConfigDir()
	if err != nil {
		return "", fault.New(fault.Invalid, "cannot save contexts: %w", err).
			WithHint("set HOME or XDG_CONFIG_HOME")
	}
	return filepath.Join(dir, "mcpraft"), nil
}

// StateDir returns mcpraft's subdirectory of the user state directory, for data that persists
// between runs and belongs to no project.
func (a *App) StateDir() (string, error) {
	if dir := a.Getenv("XDG_STATE_HOME"); filepath.IsAbs(dir) {
		return filepath.Join(dir, "mcpraft"), nil
	}
	home := a.Getenv("HOME")
	if home == "" {
		return "", fault.New(fault.Invalid, "cannot determine the state directory: HOME is not set").
			WithHint("set HOME or XDG_STATE_HOME, or specify a directory with --data")
	}
	return filepath.Join(home, ".local", "state", "mcpraft"), nil
}

// ReadPrivate reads a file that holds secrets. It fails if other users have access to the file.
func ReadPrivate(path string, limit int64) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if mode := info.Mode().Perm(); mode&0o077 != 0 {
		return nil, fault.New(fault.Forbidden, "%s contains secrets but is accessible to other users (mode %04o)", path, mode).
			WithHint("run chmod 600 %s, and replace its tokens if other people use this machine", shell.Quote(path))
	}
	if info.Size() > limit {
		return nil, fault.New(fault.TooLarge, "%s is too large: %d bytes (limit %d)", path, info.Size(), limit)
	}
	return savedfile.Read(path, limit)
}

// WritePrivate atomically and durably writes text to a file that only its owner can read.
func WritePrivate(path string, text []byte) error {
	return durable.ReplaceWith(path, durable.Options{}, func(f *os.File) error {
		if _, err := f.Write(text); err != nil {
			return fmt.Errorf("cannot write %s: %w", path, err)
		}
		return nil
	})
}

// Path returns the path of the file that stores the contexts.
func (c *Contexts) Path() string { return c.path }

// EditContexts loads the contexts, and saves them if edit reports a change. It deselects a context
// that edit has removed.
func (a *App) EditContexts(edit func(*Contexts) (changed bool)) error {
	c, err := a.LoadContexts()
	if err != nil || !edit(c) {
		return err
	}
	if _, ok := c.Saved[c.Current]; !ok {
		c.Current = ""
	}
	return c.Save()
}
