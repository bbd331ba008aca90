package cli

import (
	"context"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// WithMembers returns the addresses of t followed by the member addresses that are usable from
// here.
func (t Target) WithMembers(members []adminapi.Member) []string {
	addrs := slices.Clone(t.Addresses)
	for _, m := range members {
		if m.AdminAddr != "" && t.nodeToken == "" && t.Reaches(m.AdminAddr) && !t.has([]string{m.AdminAddr}) {
			addrs = append(addrs, m.AdminAddr)
		}
	}
	return addrs
}

// DefaultAddr is the admin API address of a local node. It is a variable only so that the linker can
// replace it in the binary of the tests, which must never reach a developer's own node.
var DefaultAddr = localAdminAddr

// localAdminAddr is the default of listen.admin.addr.
const localAdminAddr = "127.0.0.1:7441"

// NodeAddr returns the address to dial for the admin address in a node's configuration. It returns
// addr, except that a replaced DefaultAddr also replaces the default of the configuration.
func NodeAddr(addr string) string {
	if addr == localAdminAddr {
		return DefaultAddr
	}
	return addr
}

// A Target is the cluster that a command talks to.
type Target struct {
	Addresses []string
	Token     string
	TokenFrom string // flag, variable or file that set Token; "" for the context
	CAFile    string
	MCP       []string // base URLs of MCP ports; if empty, query the cluster
	Context   string   // name of the context used; "" if none
	Data      string   // data directory if the context was saved by dev or setup
	Ignored   string   // the end of a hint that names an installed configuration that cannot be loaded

	nodeToken string // the installed bootstrap token; only an admin client for Addresses sends it

	Dial func(ctx context.Context, addr string) (net.Conn, error) // see App.Dial

	renewal  *renewal // nil unless Token comes from a sign-in
	override bool     // see adminapi.Config.Override
	named    func(adminapi.Names)
	trial    func(alias, progress string)
	fromInit *initEvidence // nil unless the target comes from App.Target
}

// Target resolves the cluster to use. For both address and token, the precedence is flag,
// environment, context, installed configuration, default.
//
// A context's token is sent only to the context's addresses, or to an address given together with
// --context. Otherwise any --addr would leak the token to the server at that address.
func (a *App) Target() (Target, error) {
	token, from, err := a.GivenToken()
	if err != nil {
		return Target{}, err
	}
	addr := FirstNonEmpty(a.Flags.Addr, a.Getenv("MCPRAFT_ADDR"))
	named := FirstNonEmpty(a.Flags.Context, a.Getenv("MCPRAFT_CONTEXT"))
	saved, err := a.LoadContexts()
	if err != nil && addr != "" && token != "" && named == "" {
		saved, err = new(Contexts), nil // contexts are not needed, as for a service with another user's HOME
	}
	if err != nil {
		return Target{}, err
	}
	var t Target
	if t.Context = FirstNonEmpty(named, saved.Current); t.Context != "" {
		c, err := saved.Get(t.Context)
		if err != nil {
			return Target{}, err
		}
		t.Addresses, t.Token, t.CAFile, t.MCP = c.Addresses, c.Token, c.CAFile, c.MCP
		if c.SignedIn() {
			t.renewal = &renewal{path: saved.path, name: t.Context, context: c}
		}
		if c.CommandFile != "" {
			t.Data = filepath.Dir(c.CommandFile)
		}
	}
	if addr != "" {
		given := strings.Split(addr, ",")
		if named == "" && !t.has(given) {
			t = Target{}
		}
		if t.scheme() == "https" {
			given = Map(given, t.URL)
		}
		if t.renewal != nil && token == "" && !t.has(given) {
			c, to := &t.renewal.context, Target{Addresses: given, CAFile: t.CAFile}
			if known, err := c.CheckAdminURLs(context.Background(), c.SignIn.URL, Map(given, to.URL)); err != nil {
				return Target{}, err
			} else if !known {
				return Target{}, errUnconfirmed(given, c.SignIn.URL).WithHint("omit --addr and MCPRAFT_ADDR, or use an API token (--token)")
			}
		}
		t.Addresses = given
	}
	if addr == "" && t.Context == "" {
		t = a.defaultTarget()
	} else if len(t.Addresses) == 0 {
		t.Addresses = []string{DefaultAddr}
	}
	if token != "" {
		t.Token, t.TokenFrom, t.renewal, t.nodeToken = token, from, nil, ""
	}
	if given := a.Getenv("MCPRAFT_MCP_ADDR"); given != "" {
		t.MCP = strings.Split(given, ",")
	}
	t.Dial, t.fromInit = a.Dial, &a.fromInit
	a.fromInit.checkCAFile(t.CAFile)
	if t.renewal != nil {
		t.Token, err = t.renewal.token()
	}
	return t, err
}

// GivenToken returns the token from the command line or the environment, and its source. token is
// "" if neither has one.
func (a *App) GivenToken() (token, from string, err error) {
	switch file := a.Getenv("MCPRAFT_TOKEN_FILE"); {
	case a.Flags.Token != "":
		token, err = valueOf("--token", a.Flags.Token)
		return token, "--token", err
	case a.Getenv("MCPRAFT_TOKEN") != "" || file == "":
		token, err = valueOf("MCPRAFT_TOKEN", a.Getenv("MCPRAFT_TOKEN"))
		return token, "MCPRAFT_TOKEN", err
	default:
		if token, err = a.ReadToken(file); err != nil {
			err = fault.As(err).WithHint("correct the path in MCPRAFT_TOKEN_FILE, or set MCPRAFT_TOKEN")
		}
		return token, file, err
	}
}

// has reports whether t contains all of addrs, compared as URLs.
func (t Target) has(addrs []string) bool {
	return !slices.ContainsFunc(addrs, func(addr string) bool {
		return !slices.ContainsFunc(t.Addresses, func(known string) bool { return t.URL(known) == t.URL(addr) })
	})
}

// DevContext is the name of the context that dev saves.
const DevContext = "dev"

// LaptopContext is the name of the context that setup saves.
const LaptopContext = "laptop"

const (
	DevTempPrefix   = "mcpraft-dev-"   // name prefix of data directories that are removed on exit
	DevStartTimeout = 60 * time.Second // from starting the nodes to the first successful write
)

// DevTokenPrefix is used only by the tokens that dev generates.
const DevTokenPrefix = "mcpraft_dev_"

// WithVirtualHint adds a hint to an upstream-not-found error if a virtual server has that name.
func WithVirtualHint(ctx context.Context, c *adminapi.Client, name string, err error) error {
	if fault.Of(err) != fault.NotFound {
		return err
	}
	if _, _, other := c.Virtual(ctx, &adminapi.VirtualRequest{Name: name}); other != nil {
		return err
	}
	return fault.As(err).WithHint("this is a virtual server; run: mcpraft virtual show %s", name)
}
