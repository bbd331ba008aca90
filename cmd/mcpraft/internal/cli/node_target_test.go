package cli

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func TestACommandWithoutAContextUsesTheInstalledConfiguration(t *testing.T) {
	dir := t.TempDir()
	const token = "the-bootstrap-token-with-enough-characters"
	var received atomic.Value
	serve := func() string {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			received.Store(strings.TrimSpace(strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer")))
			_, _ = io.WriteString(w, "{}")
		}))
		t.Cleanup(s.Close)
		return s.Listener.Addr().String()
	}
	node, other := serve(), serve()
	sent := func(target Target, addr string) any {
		received.Store("no request")
		if c, err := target.Client(time.Minute, addr); err == nil {
			_, _, _ = c.Status(t.Context(), new(adminapi.StatusRequest)) // only the request matters
			c.Close()
		}
		return received.Load()
	}
	installed, tokenFile := filepath.Join(dir, "mcpraft.yaml"), filepath.Join(dir, "token")
	for file, text := range map[string]string{
		installed: "node: {name: n1}\nlisten: {admin: {addr: '" + node + "'}}\nauth: {bootstrap_token_file: " + tokenFile + "}\n",
		tokenFile: token,
	} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for name, c := range map[string]struct {
		installed   string
		flags       GlobalFlags
		addr, token string
	}{
		"a node":          {installed, GlobalFlags{}, node, token},
		"another token":   {installed, GlobalFlags{Token: "own"}, node, "own"},
		"another address": {installed, GlobalFlags{Addr: other}, other, ""},
		"no node":         {filepath.Join(dir, "missing"), GlobalFlags{}, DefaultAddr, ""},
		"an invalid file": {tokenFile, GlobalFlags{}, DefaultAddr, ""},
	} {
		a := &App{
			Installed: c.installed, Flags: c.flags, Environ: func() []string { return []string{"MCPRAFT_LISTEN__ADMIN__ADDR=" + other} },
			Getenv: func(name string) string { return TextIf(name == "XDG_CONFIG_HOME", dir) },
		}
		got, err := a.Target()
		if err != nil || got.Addresses[0] != c.addr || got.CurrentToken() != c.flags.Token { // MCP connections send CurrentToken
			t.Errorf("%s: got %+v, %v", name, got, err)
		}
		if c.addr != DefaultAddr && (sent(got, c.addr) != c.token || sent(got, other) == token) {
			t.Errorf("%s: a server has received the wrong token", name)
		}
		hint := fault.As(got.Explain(fault.New(fault.Unauthenticated, "no token"))).Hint
		if strings.Contains(hint, "validate "+c.installed) != (name == "an invalid file") {
			t.Errorf("%s: the hint is %q", name, hint)
		}
	}
}
