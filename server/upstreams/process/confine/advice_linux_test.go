//go:build amd64 || arm64

package confine

import (
	"os/exec"
	"strings"
	"testing"
)

func TestAdviceNeedsAPathThatTheSandboxRestricts(t *testing.T) {
	docs, data := t.TempDir(), t.TempDir()
	policy := &Policy{Level: Strict, Untrusted: true, Protected: Protected{Secret: []string{data}}}
	plan, err := Support{ABI: abiMin}.plan(policy)
	must(t, err)
	s := &Sandbox{Plan: plan}
	s.rememberGrants(new(exec.Cmd), policy)
	for output, want := range map[string]string{
		"Error: ENOENT: no such file or directory, scandir '" + docs + "'":       "add the path to sandbox.read",
		"Error: ENOENT: no such file or directory, open '" + data + "/key'":      "no setting can grant",
		"Error: ENOENT: no such file or directory, mkdir '/var/absent/server'":   "first create its directory",
		"PermissionError: [Errno 13] Permission denied: '/usr/server.log'":       "read-only",
		"Error: ENOENT: no such file or directory, open '/usr/absent.json'":      "",
		"info: /var/absent/config.yaml not found, using defaults":                "",
		"Error: 403 Permission denied for GET /api/v2/users.json":                "",
		"TypeError: x is undefined\n    at main (/var/absent/src/app/index.mts)": "",
	} {
		if got := s.Advice(output); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", output, got, want)
		}
	}
}
