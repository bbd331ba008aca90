package upstreams

import (
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
)

func TestASecretBesideAReferenceIsRejected(t *testing.T) {
	for arg, secret := range map[string]bool{
		"postgres://app:pa$5@db/${DB}":         true,
		"https://${HOST}/mcp?apiKey=k1":        true,
		`{"apiKey": "k1", "dir": "${HOME}/x"}`: true,
		"postgres://app:${PASSWORD}@db/crm":    false,
		"host=db password=${PASSWORD}":         false,
		"${HOME}/token.json":                   false,
	} {
		if err := checkPackage(&record.Upstream{Package: &record.Package{Args: []string{arg}}}, true); (err != nil) != secret {
			t.Errorf("%s: got %v", arg, err)
		}
	}
}
