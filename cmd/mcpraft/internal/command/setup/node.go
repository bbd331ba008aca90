package setup

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/mcpconn"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/service"
	"github.com/mcpraft/mcpraft/internal/clientfile"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// A node is the user's permanent node. Sandboxed stdio servers cannot read its directory:
//
//	mcpraft.yaml   the configuration; written once, so the user can edit it
//	token          the administrator's token
//	commands.yaml  the stdio servers
//	journal.json   the original client entries
//	data/          the node's data directory
type node struct {
	app     *cli.App // selects the context of this node, whatever the environment selects
	home    string
	dir     string
	binary  string
	service service.Manager

	// configure sets these fields.
	context cli.SavedContext
	args    []string // of the command that runs the node
}

func findNode(a *cli.App) (*node, error) {
	home := a.Getenv("HOME")
	state, err := a.StateDir()
	if err != nil || !filepath.IsAbs(home) {
		return nil, fault.New(fault.Invalid, "invalid HOME: must be an absolute path").WithHint("set HOME to your home directory")
	}
	if info, err := os.Stat(home); err == nil && os.Getuid() == 0 && info.Sys().(*syscall.Stat_t).Uid != 0 {
		return nil, fault.New(fault.Forbidden, "cannot run as root: %s belongs to another user", home).WithHint("run the command without sudo")
	}
	n := &node{app: isolated(a), home: home, dir: filepath.Join(state, "laptop")}
	n.service = service.New(service.Laptop, home, n.dir)
	n.binary, err = cli.StableExecutable()
	return n, err
}

// isolated returns an App that ignores the variables that select or configure another cluster. It also
// ignores PWD, so that a server that follows the client's directory is not bound to this directory.
func isolated(a *cli.App) *cli.App {
	ignored := func(variable string) bool { return strings.HasPrefix(variable, "MCPRAFT_") || variable == "PWD" }
	return &cli.App{
		Stdin: a.Stdin, Stdout: a.Stdout, Stderr: a.Stderr, Dial: a.Dial, Listen: a.Listen,
		Flags:   cli.GlobalFlags{Context: cli.LaptopContext, Timeout: a.Flags.Timeout},
		Getenv:  func(name string) string { return cli.TextIf(!ignored(name), a.Getenv(name)) },
		Environ: func() []string { return slices.DeleteFunc(a.Environ(), ignored) },
	}
}

func (n *node) path(name string) string { return filepath.Join(n.dir, name) }

func (n *node) configFile() string { return n.path("mcpraft.yaml") }

// ownsContext reports whether setup saved a context, either for the administrator or for a client.
func (n *node) ownsContext(name string, c cli.SavedContext) bool {
	if name == cli.LaptopContext {
		return c.CommandFile == n.path("commands.yaml")
	}
	return isReserved(name) && strings.HasPrefix(cli.TokenName(c.Token), name+"-")
}

func isReserved(context string) bool {
	return context == cli.LaptopContext || slices.Contains(cli.Map(clientfile.Names(), clientContext), context)
}

// checkContexts returns an error if setup would overwrite the context of another cluster.
func (n *node) checkContexts() error {
	contexts, err := n.app.LoadContexts()
	if err != nil {
		return err
	}
	for name, saved := range contexts.Saved {
		if isReserved(name) && !n.ownsContext(name, saved) {
			return fault.New(fault.Conflict, "cannot save context %q: it belongs to another cluster", name).
				WithHint("rename it in %s, or run: mcpraft context rm %s", contexts.Path(), name)
		}
	}
	return nil
}

// configure creates the files that are missing, and saves the context.
func (n *node) configure() error {
	if err := createOnce(n.path("token"), func() ([]byte, error) { return []byte(rand.Text() + rand.Text() + "\n"), nil }); err != nil {
		return err
	}
	if err := createOnce(n.configFile(), n.newConfig); err != nil {
		return err
	}
	loaded, err := config.Load(config.Layers{Files: []string{n.configFile()}})
	if err != nil {
		return err
	}
	c := &loaded.Config
	if n.args = []string{"server", "--config", n.configFile()}; loaded.Origin("node.laptop").Layer == config.FromDefault {
		n.args = append(n.args, "--set", "node.laptop=true") // the file is from an earlier release
	}
	n.context = cli.SavedContext{Addresses: []string{c.AdminAddr()}, MCP: []string{c.PublicURL()}, CommandFile: n.path("commands.yaml")}
	if n.context.Token, err = config.ReadSecret(c.Auth.BootstrapTokenFile); err != nil {
		return err
	}
	return n.app.EditContexts(func(contexts *cli.Contexts) bool {
		contexts.Saved[cli.LaptopContext] = n.context
		if dev := contexts.Saved[cli.DevContext]; contexts.Current == cli.DevContext && dev.CommandFile != "" && !dev.Answers() {
			contexts.Current = cli.LaptopContext
			n.app.Note("selected context %s, because the cluster of context %s is stopped", cli.LaptopContext, cli.DevContext)
		}
		if contexts.Current = cli.FirstNonEmpty(contexts.Current, cli.LaptopContext); contexts.Current != cli.LaptopContext {
			n.app.Note("context %s stays selected; to manage this node, run: mcpraft context use %s", contexts.Current, cli.LaptopContext)
		}
		return true
	})
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

func createOnce(path string, content func() ([]byte, error)) error {
	if exists(path) {
		return nil
	}
	text, err := content()
	if err != nil {
		return err
	}
	return writeDurably(path, text)
}

const configFormat = `# The node of mcpraft setup. After you edit this file, run mcpraft setup again.
version: 1
node: {name: laptop, data_dir: %q, laptop: true}
cluster: {name: laptop, bootstrap_expect: 1}
listen:
  mcp: {addr: %q}
  admin: {addr: %q}
  peer: {addr: %q}
auth: {bootstrap_token_file: %q}
upstreams:
  allow_private: true
  command_file: %q
  sandbox: {protect: [%q]}
storage: {cache: 32MiB, memtable: 8MiB, ballast: 0B}
log: {level: warn, format: text}
shutdown: {drain: 5s}
`

// The node's ports are apart from those of mcpraft dev, and below the ranges that systems assign to
// outgoing connections.
const firstPort, lastPort = 17440, 17999

func (n *node) newConfig() ([]byte, error) {
	var free []string
	for port := firstPort; port <= lastPort; port++ {
		if l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port)); err == nil {
			free = append(free, l.Addr().String())
			l.Close()
		}
		if len(free) == 3 {
			return fmt.Appendf(nil, configFormat, n.path("data"), free[0], free[1], free[2], n.path("token"), n.path("commands.yaml"), n.dir), nil
		}
	}
	return nil, fault.New(fault.Unavailable, "cannot find three free loopback ports from %d to %d", firstPort, lastPort).
		WithHint("stop a program that uses these ports")
}

// gateway returns a connection to the node. The caller must close its Admin.
func (n *node) gateway() (*mcpconn.Gateway, error) {
	t, err := n.app.Target()
	if err != nil {
		return nil, err
	}
	admin, err := t.Client(n.app.Flags.Timeout, t.Addresses...)
	return &mcpconn.Gateway{App: n.app, Target: t, Admin: admin, Bases: t.MCP, Limit: mcpconn.ProbeTimeout}, err
}
