package receipt

import (
	"fmt"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// Tasks and request states store these values.
func TestIDsAreStable(t *testing.T) {
	u := &record.Upstream{Transport: "http", URL: "https://a.example/mcp", HostHeader: "h", ServerName: "n", Credential: "c", SecretRef: "s"}
	const want = "fd90aa2f5c15b30ff95bf6e89ce8faa4 96b59f31201b692f"
	address := AddressID(u.Addresses()[0])
	if got := fmt.Sprintf("%x %x", address[:], IdentityID(u)); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
