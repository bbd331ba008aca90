package operation

import (
	"net/http"
	"strconv"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// OwnAgent is the user agent of the CLI and of package adminapi, from cluster version 2.
const OwnAgent = "mcpraft"

// ClientVersion returns the cluster version whose fields a client is certain to know, or 0 if the
// client knows every field. Only the released versions of package adminapi are assumed to be older
// than the header: any other program can have been written for the last release without it.
func ClientVersion(h http.Header) int {
	declared, _ := strconv.Atoi(h.Get(adminapi.HeaderClientVersion))
	switch {
	case declared >= int(fsm.MaxVersion):
		return 0
	case declared > 0:
		return declared
	case h.Get("User-Agent") == OwnAgent:
		return 2
	case isFirstRelease(h):
		return 1
	case h.Get("Authorization") == "": // the console, which the node serves
		return 0
	}
	return 3
}

// isFirstRelease recognizes package adminapi of cluster version 1, which has Go's user agent but
// disables compression. A proxy can add Accept-Encoding, so the CLI's idempotency keys also count.
func isFirstRelease(h http.Header) bool {
	const keyLength = 26 // of rand.Text
	return strings.HasPrefix(h.Get("User-Agent"), "Go-http-client/") &&
		(h.Get("Accept-Encoding") == "" || len(h.Get(adminapi.HeaderIdempotency)) == keyLength)
}

// IsOlderCLI reports whether the client is the CLI or package adminapi of cluster version 2 or 3.
func IsOlderCLI(c *Call) bool {
	return c.Version != 0 && c.Version < 4 && c.Agent == OwnAgent
}
