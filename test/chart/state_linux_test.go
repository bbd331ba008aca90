package chart

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestStateYieldsAClusterThatServesAToolCall(t *testing.T) {
	isolated(t, func(programs string) {
		o := newOperator(newKubelet(t, programs))
		token, url := "mcpraft_app_"+rand.Text(), o.serveUpstream()
		values := fmt.Sprintf(`
stateSecrets: [crm]
state:
  - {kind: token, name: app, spec: {hash: "sha256:%x", expires: %q}}
  - {kind: upstream, name: demo, spec: {transport: http, url: %q}}
`, sha256.Sum256([]byte(token)), time.Now().Add(24*time.Hour).UTC().Format(time.RFC3339), url)
		o.makeSecret("")
		o.secrets = append(o.secrets, &core.Secret{ObjectMeta: meta.ObjectMeta{Name: "crm", Namespace: namespace}, Data: map[string][]byte{"key": []byte("sample")}})
		o.apply(values)
		o.create(0, 1, 2)
		o.awaitGreeting(token, "demo__greet")

		t.Log("running pods apply a changed state, which refers to a Secret")
		o.apply(values + fmt.Sprintf(`
  - {kind: credential, name: crm, spec: {kind: header, header: X-Api-Key, value_file: /etc/mcpraft-state/secrets/crm/key}}
  - {kind: upstream, name: crm, spec: {transport: http, url: %q, credential: crm}}
`, url))
		o.awaitGreeting(token, "crm__greet")
	})
}

// awaitGreeting waits until a client with token can call tool through the Service.
func (o *operator) awaitGreeting(token, tool string) {
	o.t.Helper()
	var last string
	eventually(o.t, "a call to "+tool+" succeeds", func() bool {
		err := o.greet(token, tool)
		if err != nil && err.Error() != last {
			last = err.Error()
			o.t.Logf("%s: %s", tool, last)
		}
		return err == nil
	})
}

// greet calls tool in a new session, and returns an error unless the result is the greeting.
func (o *operator) greet(token, tool string) error {
	session, err := o.connect(token)
	if err != nil {
		return err
	}
	defer session.Close()
	result, err := session.CallTool(o.t.Context(), &mcp.CallToolParams{Name: tool})
	if err != nil {
		return err
	}
	for _, content := range result.Content {
		if text, ok := content.(*mcp.TextContent); ok && text.Text == "hello" {
			return nil
		}
	}
	return fmt.Errorf("unexpected result: %s", must(json.Marshal(result)))
}
