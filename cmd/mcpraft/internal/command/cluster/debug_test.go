package cluster

import (
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/internal/text/redact"
)

func TestBundleMasksThirdPartyText(t *testing.T) {
	for _, message := range []string{
		`upstream crm rejected the request (HTTP 400): FOREIGN`,
		`HTTP 400, FOREIGN`,
		`the collector responded 400 Bad Request: FOREIGN`,
		`https://vault.example responded to transit/encrypt/k with 403 Forbidden: FOREIGN`,
		`s3://b rejected the request for x: FOREIGN (403 Forbidden, status 403)`,
		`exit status 1: FOREIGN`,
		`signal: killed: FOREIGN`,
		`there is no route FOREIGN`,
		// Older releases.
		`upstream crm refused the request (HTTP 400): FOREIGN`,
		`the collector answers 400 Bad Request: FOREIGN`,
		`https://vault.example answers transit/encrypt/k with 403 Forbidden: FOREIGN`,
		`s3://b refuses x: FOREIGN (403 Forbidden, status 403)`,
	} {
		line := `{"error":"` + message + `","node":"n1"}`
		got := string(new(bundle).redact([]byte(strings.Replace(line, "FOREIGN", `an \"echoed\" header`, 1))))
		if strings.Contains(got, "echoed") || !strings.Contains(got, redact.Mask) || !strings.HasSuffix(got, `","node":"n1"}`) {
			t.Errorf("%s: got %s", message, got)
		}
	}
}
