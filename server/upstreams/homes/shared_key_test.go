package homes

import (
	"testing"

	"github.com/mcpraft/mcpraft/server/upstreams/process"
)

func TestOnlyEvidentSettingsAreNoSharedKey(t *testing.T) {
	t.Setenv("FROM_NODE", "word")
	t.Setenv("CERTS", "/etc/ssl/ca.pem")
	t.Setenv("HTTPS_PROXY", "http://ann:hunter2@proxy.example:3128")
	withKey := []process.Command{
		{EnvFiles: []string{"REGION=/run/secrets/a"}},
		{Env: []string{"API_KEY=word"}},
		{Env: []string{"CRM=hunter2"}},
		{Env: []string{"API_KEY_FILE=/run/secrets/a"}},
		{Env: []string{"DATABASE=postgres://app:hunter2@db/crm"}},
		{Pass: []string{"FROM_NODE"}},
		{Pass: []string{"HTTPS_PROXY"}},
		{Args: []string{"--token", "word"}},
		{Args: []string{"--password=word"}},
		{Args: []string{"--env-file", "/etc/crm.env"}},
		{Args: []string{"postgres://app:hunter2@db/crm"}},
		{Args: []string{"x8Kq2mZp7Lw4Rt9Vb3Nc"}},
		{Args: []string{"--key", "SG.aB3dE5fG7h.qR7sT9uV1w"}},
		{Args: []string{"3f9a77c1.Xy12Zq"}},
		{Args: []string{"-u", "app", "-p", "winter"}},
		{Args: []string{"--user", "svc:Winter2026!"}},
		{Args: []string{"--dsn", "app:Winter2026@tcp(db:3306)/crm"}},
		{Args: []string{"scott/tiger@db.example:1521/orcl"}},
		{Args: []string{"-uroot", "-pWinter2026!x"}},
		{Args: []string{"--token", "-k39fjq02LmxQ81"}},
		{Args: []string{"/Zk39fjq02Lmx+Q81bbA7Hs2w=="}},
		{Env: []string{"CRM=autumn2026"}},
		{Env: []string{"DBPW=Wintertime"}},
		{Args: []string{"-c", "CRM_TOKEN=hunter2 exec crm"}},
		{PersonalEnv: "KEY", Template: &process.Template{Env: map[string]string{"OTHER_TOKEN": "word"}}},
	}
	for _, c := range withKey {
		if !commandHasKey(&c) {
			t.Errorf("no key was found in %q %q %q %q", c.Args, c.Env, c.Pass, c.EnvFiles)
		}
	}
	withoutKey := []process.Command{
		{},
		{Args: []string{"-y", "@modelcontextprotocol/server-memory@2025.9.25"}},
		{Args: []string{"--from", "basic-memory[all]==0.18.4", "-m", "basic_memory.cli", "server.py", "-p", "3.15", "--tools", "read,write"}},
		{Args: []string{"@upstash/context7-mcp@latest", "--host", "127.0.0.1", "--transport=stdio", "."}},
		{Args: []string{"--with", "mcp<2", "--db-path", "~/test.db", "--viewport-size", "1280x720"}, Env: []string{"MEMORY_FILE_PATH=memory.json"}},
		{Args: []string{"mcp-server-sqlite", "--db-path", "${HOME}/notes.db", "--verbose"}},
		{Env: []string{"MEMORY_FILE_PATH=${HOME}/memory.json", "LOG_LEVEL=debug", "PORT=8080", "LANG=en_US.UTF-8", "API=https://crm.example/v1"}},
		{Pass: []string{"CERTS", "PATH", "NOT_SET_ON_THE_NODE"}},
		{PersonalEnv: "API_KEY", Env: []string{"API_KEY=x8Kq2mZp7Lw4Rt9Vb3Nc"}},
		{
			PersonalEnv: "KEY",
			Args:        []string{"--token", "hunter2"},
			Env:         []string{"KEY=hunter2", "AUTHORIZATION=Bearer hunter2"},
			Template:    &process.Template{Args: []string{"--token", "${KEY}"}, Env: map[string]string{"AUTHORIZATION": "Bearer ${KEY}"}},
		},
	}
	for _, c := range withoutKey {
		if commandHasKey(&c) {
			t.Errorf("a key was found in %q %q %q", c.Args, c.Env, c.Pass)
		}
	}
}
