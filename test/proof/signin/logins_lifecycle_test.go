package signin

import (
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fakes"
	"github.com/mcpraft/mcpraft/test/internal/logintest"
	"github.com/mcpraft/mcpraft/test/internal/nodejs"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

func TestLoginsHaveALifecycleAtTheOfficialProvider(t *testing.T) {
	script, addr := logintest.SignInFile(t, "provider.mjs"), clustertest.FreeAddrs(t, 1)[0]
	watch, issuer := fakes.WatchTokens(t, addr)
	procs.StartProgram(t, "oidc-provider", t.TempDir(), nodejs.Binary(t), script, issuer, procs.PortOf(addr), "3")
	procs.AwaitListener(t, addr)
	logintest.FollowLogin(t, logintest.WithOIDCProvider(t, "auth.sign_in.check_interval=1s"), watch, issuer, introspect("http://server:server@"+addr+"/token/introspection"))
}
