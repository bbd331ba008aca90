package upstream

import (
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// versionPattern matches protocol versions in an error message.
var versionPattern = regexp.MustCompile(`\b20\d\d-\d\d-\d\d\b`)

// fallbackVersions returns the protocol versions to try, in order, after the upstream rejected
// initialize with offer. If the error names other versions, it returns the newest legacy version
// among them. If the error only reports a bad version or parameter, it returns all older versions.
func (r *rejection) fallbackVersions(offer mcp.Version) []mcp.Version {
	text := r.lowerMessage()
	if r.failure != nil {
		text += string(r.failure.Err().Data)
	}
	var named []mcp.Version
	for _, name := range versionPattern.FindAllString(text, -1) {
		if mcp.Version(name) != offer {
			named = append(named, mcp.Version(name))
		}
	}
	if newest := newestLegacy(named); newest != "" {
		return []mcp.Version{newest}
	}
	if r.status != http.StatusOK && r.status != http.StatusBadRequest || !r.concernsVersion() {
		return nil
	}
	return slices.DeleteFunc(mcp.LegacyVersions(), func(v mcp.Version) bool { return v >= offer })
}

func (r *rejection) concernsVersion() bool {
	switch r.code() {
	case mcp.CodeInvalidParams, mcp.CodeInvalidRequest, mcp.CodeUnsupportedVersion:
		return true
	}
	return strings.Contains(r.lowerMessage(), "version") || strings.Contains(r.lowerMessage(), "protocol")
}
