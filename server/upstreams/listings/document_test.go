package listings

import (
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
)

func TestDocumentsMustBeUsableAndFreeOfSecrets(t *testing.T) {
	const (
		npm    = `"packages":[{"registryType":"npm","identifier":"p","transport":{"type":"stdio"},`
		remote = `"remotes":[{"type":"sse",`
	)
	for _, c := range []struct{ members, want string }{
		{npm + `"version":"1.0.0","environmentVariables":[{"name":"KEY","isSecret":true},{"name":"AUTH","value":"none"}]`, ""},
		{remote + `"url":"https://x.example","headers":[{"name":"Authorization","isSecret":true,"value":"Bearer {token}"}]`, ""},
		{npm + `"version":"latest"`, "one exact version"},
		{npm + `"packageArguments":[{"value":"x"}]`, "each argument"},
		{remote + `"url":"x.example"`, "each remote"},
		{npm + `"environmentVariables":[{"name":"KEY","isSecret":true,"default":"hunter2"}]`, "a secret"},
		{remote + `"url":"https://u:hunter2@x.example/{tenant}/sse"`, "a secret"},
		{remote + `"url":"https://u:{password}@{host}/sse?key={key}"`, ""},
		{remote + `"url":"https://u:hunter2@x.example/sse"`, "a secret"},
		{remote + `"url":"https://x.example/{k}","variables":{"k":{"isSecret":true,"value":"hunter2"}}`, "a secret"},
		{remote + `"url":"{scheme}://u:hunter2@x.example"`, "a secret"},
		{`"websiteUrl":"https://u:hunter2@x.example",` + npm + `"version":"1"`, "a secret"},
		{`"repository":{"url":"https://u:hunter2@x.example"},` + npm + `"version":"1"`, "a secret"},
		{`"icons":[{"src":"https://u:hunter2@x.example"}],` + npm + `"version":"1"`, "a secret"},
		{npm + `"identifier":"https://u:hunter2@x.example/p.mcpb"`, "a secret"},
		{npm + `"identifier":"x.example/auth:1.0"`, ""},
		{npm + `"environmentVariables":[{"name":"KEY","isSecret":true,"choices":["hunter2"]}]`, "a secret"},
		{npm + `"packageArguments":[{"type":"positional","value":"--token"},{"type":"positional","value":"f3a9c1d07be24e58a6c90d1b"}]`, "a secret"},
	} {
		err := CheckDocument(record.ServerDocument(`{"name":"a/b","version":"1","description":"d",` + c.members + `}]}`))
		if (err == nil) != (c.want == "") || err != nil && (!strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "hunter2")) {
			t.Errorf("%s: got %v, want %q", c.members, err, c.want)
		}
	}
}

func TestADocumentNeedsNoPackagesOrRemotes(t *testing.T) {
	if err := CheckDocument(`{"name":"a/b","version":"1","description":"d"}`); err != nil {
		t.Error(err)
	}
}
