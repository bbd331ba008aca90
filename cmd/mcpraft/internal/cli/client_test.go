package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

const fakeToken = "fake-token-of-thirty-two-characters"

func TestLoopbackAddressIsOfUseOnThisMachineOnly(t *testing.T) {
	here := Target{Addresses: []string{"127.0.0.1:7441"}}
	away := Target{Addresses: []string{"https://node-1.example:7441"}}
	for _, addr := range []string{"127.0.0.1:7461", "[::1]:7461", "localhost:7461", "http://127.0.0.1:7461"} {
		if !here.Reaches(addr) || away.Reaches(addr) {
			t.Errorf("%s: from here %v, from away %v, want true and false", addr, here.Reaches(addr), away.Reaches(addr))
		}
	}
	if !away.Reaches("10.0.0.4:7441") {
		t.Error("10.0.0.4 is not reached from away")
	}
}

func TestMembersOfAClusterWithTLSAreNotAskedInTheClear(t *testing.T) {
	cluster := Target{Addresses: []string{"https://127.0.0.1:7441"}, Token: fakeToken} // by a certificate that the system trusts
	if url := cluster.URL("10.0.0.2:7440"); url != "https://10.0.0.2:7440" {
		t.Errorf("an MCP port is taken to be at %s", url)
	}
}

func TestAgesAreShort(t *testing.T) {
	for d, want := range map[time.Duration]string{
		-time.Hour: "0s", 0: "0s", 30 * time.Second: "30s", time.Minute: "1m", 90 * time.Minute: "1h", 47 * time.Hour: "47h", 49 * time.Hour: "2d",
	} {
		if got := FormatAge(adminapi.TimeOf(time.Now().Add(-d))); got != want {
			t.Errorf("ago(%v) = %s, want %s", d, got, want)
		}
	}
	if got := FormatAge(0); got != "" {
		t.Errorf("ago of nothing = %q", got)
	}
}

// A node that says so of an upstream was reached.
func TestHintToStartAClusterIsForNodesOnly(t *testing.T) {
	local := Target{Addresses: []string{DefaultAddr}}
	nobody := fault.New(fault.Unreachable, "no node answers")
	if err := fault.As(local.Explain(nobody)); !strings.Contains(err.Hint, "mcpraft dev") {
		t.Errorf("when no node answers the hint is %q", err.Hint)
	}
	upstream := fault.New(fault.Unreachable, "upstream \"x\" cannot be reached").WithDetail("code", "-32603")
	if err := fault.As(local.Explain(upstream)); err.Hint != "" {
		t.Errorf("when an upstream cannot be reached the hint is %q", err.Hint)
	}
}

func TestCredentialsThatS3RejectsAreNotBlamedOnTheToken(t *testing.T) {
	target := Target{Addresses: []string{DefaultAddr}, Token: "valid", TokenFrom: "a file"}
	rejected := fault.New(fault.Unauthenticated, "rejected").WithHint("update the credential files").WithDetail("s3_code", "ExpiredToken")
	if err := fault.As(target.Explain(rejected)); err.Hint != "update the credential files" {
		t.Errorf("got the hint %q", err.Hint)
	}
}
