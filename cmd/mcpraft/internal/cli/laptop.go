package cli

import (
	"context"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// WithConfigHome returns a copy of a that reads its contexts below dir and ignores the MCPRAFT_* variables.
// A client's environment is meant for its server, and can select another cluster. Environ is unchanged.
func (a *App) WithConfigHome(dir string) *App {
	getenv := func(name string) string {
		if name == "XDG_CONFIG_HOME" {
			return dir
		}
		return TextIf(!strings.HasPrefix(name, "MCPRAFT_"), a.Getenv(name))
	}
	return &App{Stdin: a.Stdin, Stdout: a.Stdout, Stderr: a.Stderr, Getenv: getenv, Environ: a.Environ, Flags: a.Flags, Dial: a.Dial, Listen: a.Listen}
}

// LaptopCommand returns the command line with which a client reaches the laptop's node, using the named
// context. It does not depend on the client's environment.
func (a *App) LaptopCommand(context string) ([]string, error) {
	self, err := StableExecutable()
	if err != nil {
		return nil, err
	}
	dir, err := a.ConfigDir()
	return []string{self, "stdio", "--context", context, "--config-home", filepath.Dir(dir)}, err
}

// StableExecutable returns the path of this binary as the user ran it. Package managers link that path to a
// directory that an upgrade removes, so the link must not be resolved.
func StableExecutable() (string, error) {
	path, err := exec.LookPath(os.Args[0])
	if err != nil {
		return os.Executable()
	}
	return filepath.Abs(path)
}

// IsPlainMCP reports whether all MCP addresses of t are known, and none uses TLS.
func (t Target) IsPlainMCP() bool {
	return len(t.MCP) > 0 && !slices.ContainsFunc(t.MCP, func(addr string) bool { return !strings.HasPrefix(t.URL(addr), "http://") })
}

const (
	// LaptopTokenLifetime is the longest lifetime that a cluster allows.
	LaptopTokenLifetime = 366 * 24 * time.Hour

	renewBefore    = 60 * 24 * time.Hour // the remaining lifetime at which a token is extended
	renewalCheck   = 24 * time.Hour      // between checks
	renewalPause   = time.Minute         // after a failed check, if the node has responded
	renewalTimeout = 3 * time.Second
)

// RenewingToken returns a function like t.CurrentToken. If setup or connect has created the token for the
// laptop's node, the function first extends its lifetime when that is due.
func (a *App) RenewingToken(t Target, log *slog.Logger) func() string {
	name := TokenName(t.Token)
	contexts, err := a.LoadContexts()
	own := name == t.Context || strings.HasPrefix(t.Context, LaptopContext+"-") && strings.HasPrefix(name, t.Context+"-")
	if err != nil || name == "" || t.TokenFrom != "" || !own {
		return t.CurrentToken
	}
	laptop := contexts.Saved[LaptopContext]
	if laptop.CommandFile == "" || !slices.Equal(laptop.Addresses, t.Addresses) {
		return t.CurrentToken
	}
	admin := Target{Addresses: laptop.Addresses, Token: laptop.Token, CAFile: laptop.CAFile, Dial: t.Dial}
	var mu sync.Mutex
	var next time.Time // without a monotonic reading, which stops while the machine sleeps
	return func() string {
		mu.Lock()
		defer mu.Unlock()
		if now := time.Now().Round(0); !now.Before(next) {
			switch err := admin.renew(t.Token); {
			case err == nil:
				next = now.Add(renewalCheck)
			case !fault.Of(err).Retryable(): // otherwise the node is starting, and the next request checks again
				next = now.Add(renewalPause)
				log.Warn("cannot renew the token", "token", name, "error", err)
			}
		}
		return t.Token
	}
}

func (t Target) renew(token string) error {
	admin, err := t.Client(renewalTimeout, t.Addresses...)
	if err != nil {
		return err
	}
	defer admin.Close()
	ctx, cancel := context.WithTimeout(context.Background(), renewalTimeout)
	defer cancel()
	_, err = RenewToken(ctx, admin, token)
	return err
}

// renewingTokenName matches the names that setup and connect generate. The expiry of any other token is a choice.
var renewingTokenName = regexp.MustCompile(`^(` + LaptopContext + `-CLIENT|CLIENT-[a-z2-7]{6})-[a-z2-7]{6}$`)

// RenewToken extends the lifetime of a client's token if that is due, also after it has expired, and returns
// the expiry. The secret stays the same, so running clients continue. A revoked token stays revoked.
func RenewToken(ctx context.Context, admin *adminapi.Client, token string) (adminapi.Time, error) {
	name := TokenName(token)
	t, _, err := admin.Token(ctx, &adminapi.TokenRequest{Name: name})
	ofClient := t.User == adminapi.Principal{Issuer: "mcpraft", Subject: t.ClientID} && !t.Admin // otherwise a rotation would end its logins
	ofClient = ofClient && renewingTokenName.MatchString(strings.Replace(name, t.ClientID, "CLIENT", 1))
	if err != nil || !ofClient || t.Disabled != "" || time.Until(t.Expires.Time()) > renewBefore {
		return t.Expires, err
	}
	rotation := adminapi.TokenRotation{Secret: token[strings.LastIndexByte(token, '_')+1:], TTL: adminapi.DurationOf(LaptopTokenLifetime)}
	t, _, err = admin.RotateToken(ctx, &adminapi.RotateTokenRequest{Name: name, TokenRotation: rotation})
	return t.Expires, err
}
