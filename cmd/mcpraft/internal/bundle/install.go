package bundle

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/storage/durable"
	"github.com/mcpraft/mcpraft/raftnode"
)

// Temporary entries of Dir.
const (
	stagingDir = ".bundle"

	// restartMarker exists while the running node may lack an installed secret or drop-in. It lets a repeated
	// installation finish an interrupted one, although the files no longer differ.
	restartMarker = ".restart-needed"

	// previousToken holds the replaced bootstrap token until the node has restarted.
	previousToken = ".previous-token"
)

// Options modifies Install.
type Options struct {
	DryRun bool
	Force  bool // replace files that were edited on the node
}

// An installation is the result of Install.
type installation struct {
	Node    string   `json:"node"`
	Cluster string   `json:"cluster"`
	Changed []string `json:"changed"`
	Service string   `json:"service,omitempty"` // started, reloaded or restarted
	DryRun  bool     `json:"dry_run,omitempty"`

	DropIn string `json:"drop_in,omitempty"` // added or removed, if the drop-in for packages changed

	// Saved lists the replaced files that are not known to come from a bundle. SavedIn has their copies.
	Saved   []string `json:"saved,omitempty"`
	SavedIn string   `json:"saved_in,omitempty"`
}

// Install installs the bundle in file ("-" is standard input), and starts, reloads or restarts the
// node. A rejected bundle changes nothing, and an interrupted installation can be repeated.
func Install(ctx context.Context, a *cli.App, file string, o Options) error {
	in := a.Stdin
	if file != "-" {
		f, err := os.Open(file)
		if err != nil {
			return fault.New(fault.Invalid, "cannot read the bundle: %v", err).WithHint("pass the NODE.tar that mcpraft init wrote, or - for standard input")
		}
		defer f.Close()
		in = f
	} else if cli.IsTerminal(in) {
		return fault.New(fault.Invalid, "cannot read the bundle from a terminal").WithHint("add < NODE.tar and omit ssh -t, or copy the file and pass its name")
	}
	files, err := Decode(in)
	if err != nil {
		return err
	}
	m, err := thisMachine()
	if err != nil {
		return err
	}
	result, err := m.install(ctx, files, o, a.Stderr)
	if err != nil {
		return err
	}
	return a.Show(result, result.draw)
}

func (r *installation) draw(p *cli.Page) {
	changed := cli.FirstNonEmpty(strings.Join(r.Changed, ", "), "no files")
	if r.DryRun {
		p.Line("the bundle of %s is valid; it would change %s in %s", r.Node, changed, Dir)
		if len(r.Saved) > 0 {
			p.Line("it would save a copy of %s, which may have been edited", strings.Join(r.Saved, ", "))
		}
		if r.DropIn != "" {
			p.Line("%s, which allows the namespaces that packages need, would be %s", dropInLink, r.DropIn)
		}
		return
	}
	p.Line("%s %s of cluster %s; changed %s in %s", r.Service, r.Node, r.Cluster, changed, Dir)
	if r.DropIn != "" {
		p.Line("%s %s, which allows the namespaces that packages need", r.DropIn, dropInLink)
	}
}

func (m *machine) path(names ...string) string { return filepath.Join(m.dir, filepath.Join(names...)) }

func (m *machine) install(ctx context.Context, files Files, o Options, progress io.Writer) (*installation, error) {
	dir, err := os.Open(m.dir)
	if err != nil {
		return nil, fault.New(fault.Precondition, "cannot install the bundle: %v", err).WithHint("reinstall the package, which creates the directory")
	}
	defer dir.Close()
	if err := syscall.Flock(int(dir.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		return nil, fault.New(fault.Conflict, "cannot lock %s: %v", m.dir, err).WithHint("wait for the other mcpraft setup to finish")
	}
	defer os.RemoveAll(m.path(stagingDir))
	if err := m.stage(files); err != nil {
		return nil, err
	}
	staged, err := m.check(ctx, files, progress)
	if err != nil {
		return nil, err
	}
	old, changed, err := m.readInstalled(files)
	if err != nil {
		return nil, err
	}
	foreign, err := m.checkEdits(old, staged, o.Force)
	if err != nil {
		return nil, err
	}
	c := &staged.Config
	r := &installation{Node: c.Node.Name, Cluster: c.Cluster.Name, Changed: changed, Saved: foreign.names(), DryRun: o.DryRun}
	r.DropIn, err = m.dropInChange(c)
	if err != nil {
		return nil, err
	}
	if o.DryRun {
		return r, nil
	}
	if len(foreign) > 0 {
		if r.SavedIn, err = m.saveCopies(foreign); err != nil {
			return nil, err
		}
		fmt.Fprintf(progress, "saved a copy of %s, which may have been edited, in %s\n", strings.Join(r.Saved, ", "), r.SavedIn)
	}
	if err := m.changeDropIn(r.DropIn); err != nil {
		return nil, fault.New(fault.Unavailable, "cannot change the systemd drop-in for packages: %v", err).
			WithHint("make %s writable, and repeat this command", filepath.Dir(m.dropIn))
	}
	if err := m.replace(files, old, withoutSCIMTokens(changed, c)); err != nil {
		return nil, err
	}
	if r.Service, err = m.activate(ctx, c.Node.DataDir, progress); err != nil {
		return nil, fault.New(fault.Unavailable, "the files are installed, but %s was not %s: %v", r.Node, r.Service, err).
			WithHint("see journalctl -u mcpraft, and repeat this command; if it cannot reach the running node, as after a change of the admin port, first run systemctl restart mcpraft")
	}
	return r, errors.Join(os.RemoveAll(m.path(restartMarker)), os.RemoveAll(m.path(previousToken)))
}

// withoutSCIMTokens returns the names that are not SCIM token files, which a node reads for each request.
func withoutSCIMTokens(names []string, c *config.Config) []string {
	names = slices.Clone(names)
	for _, i := range c.Auth.Issuers {
		names = slices.DeleteFunc(names, func(name string) bool { return i.SCIM.TokenFile == Dir+"/"+name })
	}
	return names
}

// stage writes the files to the staging directory, with their final owners and modes.
func (m *machine) stage(files Files) error {
	dir := m.path(stagingDir)
	if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700), m.share(dir, 0o750)); err != nil {
		return err
	}
	for name, content := range files {
		if err := m.stageFile(name, content); err != nil {
			return err
		}
	}
	return nil
}

func (m *machine) stageFile(name string, content []byte) error {
	path := m.path(stagingDir, name)
	if err := cli.WritePrivate(path, content); err != nil {
		return err
	}
	return m.share(path, 0o640)
}

// share lets the service read path, but not change it.
func (m *machine) share(path string, mode os.FileMode) error {
	return errors.Join(os.Chown(path, -1, m.group), os.Chmod(path, mode))
}

// replace moves all staged files into place, which also repairs their modes. The configuration is
// last, so that it never names a missing file.
func (m *machine) replace(files, old Files, changed []string) error {
	if err := m.record(files, false); err != nil {
		return err
	}
	if token := bytes.TrimSpace(old[Token]); len(token) > 0 && !m.has(previousToken) { // otherwise the node still uses the earlier token
		if err := cli.WritePrivate(m.path(previousToken), token); err != nil {
			return err
		}
	}
	reloadable := []string{Config, CACert, NodeCert, NodeKey, LoginKey}
	if m.dropsCA() || slices.ContainsFunc(changed, func(name string) bool { return !slices.Contains(reloadable, name) }) {
		if err := cli.WritePrivate(m.path(restartMarker), nil); err != nil {
			return err
		}
	}
	others := slices.DeleteFunc(files.names(), func(name string) bool { return name == Config })
	for _, name := range append(others, Config) {
		if err := durable.Rename(durable.OS, m.path(stagingDir, name), m.path(name)); err != nil {
			return err
		}
	}
	return errors.Join(m.record(files, true), os.RemoveAll(m.path(stagingDir)))
}

func (m *machine) has(name string) bool {
	_, err := os.Stat(m.path(name))
	return err == nil
}

// activate makes the node use the installed files. It also returns the action if the action failed.
func (m *machine) activate(ctx context.Context, dataDir string, progress io.Writer) (action string, err error) {
	run := func(args ...string) error { return m.run(ctx, false, progress, args...) }
	if err := run("systemctl", "enable", "--quiet", unit); err != nil {
		return "started", err
	}
	if m.has(restartMarker) {
		if err := run("systemctl", "daemon-reload"); err != nil {
			return "restarted", err
		}
	}
	// A node outside a cluster has no quorum to protect, and cannot get the restart lock.
	if !raftnode.InCluster(dataDir) {
		return "started", run("systemctl", "restart", unit)
	}
	if !m.isRunning(ctx) {
		return "started", run("systemctl", "start", unit)
	}
	if !m.has(restartMarker) {
		output := cli.TailBuffer{Limit: maxOutputBytes} // hidden if it asks for the restart that follows
		if err := m.run(ctx, false, &output, program, "config", "reload", "--config", m.path(Config)); !errors.Is(err, cli.ExitDegraded) {
			fmt.Fprint(progress, output.String())
			return "reloaded", err
		}
		for line := range strings.Lines(output.String()) {
			if strings.Contains(line, "only a new cluster uses") { // the restart does not apply these keys either
				fmt.Fprint(progress, line)
			}
		}
	}
	inTurn := []string{program, "cluster", "in-turn", "--config", m.path(Config)}
	if m.has(previousToken) {
		inTurn = append(inTurn, "--previous-token-file", m.path(previousToken))
	}
	return "restarted", run(append(inTurn, "--", "systemctl", "restart", unit)...)
}
