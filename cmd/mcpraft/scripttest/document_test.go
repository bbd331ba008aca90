package scripttest

import (
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/command/access"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/command/upstreams"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

func readDocument(text string, into any) error {
	a, _, _ := clitest.NewApp()
	a.Stdin = strings.NewReader(text)
	return new(cli.Document).Read(a, "-", access.MaxAccessFile, into)
}

func TestNoDocumentWidensARuleSilently(t *testing.T) {
	for _, c := range []struct {
		into any
		head string
		keys []string
	}{
		{new(access.AccessFile), "roles:\n- name: a\n", []string{"when", "resources", "permissions"}},
		{new(access.AccessFile), "grants:\n- role: a\n", []string{"subject", "on", "scopes", "expires"}},
		{new(access.AccessFile), "blocks:\n- reason: a\n", []string{"subject", "until"}},
		{new([]adminapi.AuditRule), "# rules\n- level: none\n", []string{"subjects", "on", "fields", "arguments", "before"}},
		{new(access.FirewallFile), "rules:\n- action: allow\n", []string{"source", "destination", "port"}},
		{new(upstreams.VirtualFile), "items:\n- pinned: true\n", []string{"of", "as"}},
	} {
		for _, key := range c.keys {
			for _, value := range []string{"", "null", "''", "[]", "['']", "[~]", "!a", "! a", "[! a]", "&a b"} {
				text := c.head + "  " + key + ": " + value
				if err := readDocument(text, c.into); err == nil || !strings.Contains(err.Error(), "line 3") {
					t.Errorf("%q: error = %v", text, err)
				}
			}
		}
	}
	for _, text := range []string{"", "# none\n", "- subjects: ['user:corp#eve ']", "- on: [server/crm\u00a0]"} {
		if err := readDocument(text, new([]adminapi.AuditRule)); err == nil {
			t.Errorf("the audit rules %q are accepted", text)
		}
	}
}
