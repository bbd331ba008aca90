package operation

import (
	"net/http"
	"strconv"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// ClientVersion returns the cluster version that a client states, or 0 if the client knows every field.
func ClientVersion(h http.Header) int {
	if stated, _ := strconv.Atoi(h.Get(adminapi.HeaderClientVersion)); stated > 0 && stated < int(fsm.MaxVersion) {
		return stated
	}
	return 0
}
