package scripttest

import (
	"os"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
)

// rotateLike08 stores a key as a forced rotation of release 0.8 did.
func (n applyNode) rotateLike08(key string) {
	n.write("key", key)
	n.run(0, "credentials add header2-crm --header X-Key --value-file key")
	n.run(0, "upstreams set crm --credential header2-crm --force")
}

func TestAnApplyDoesNotReturnToAReplacedKey(t *testing.T) {
	n := startApplyNode(t)
	n.run(0, "upstreams add crm http://"+startSampleServer(t)+"/mcp --header X-Key:leaked")
	export, _ := n.run(0, "export")
	n.write("all.yaml", export)
	n.run(0, "apply -f all.yaml --owner team --adopt")

	n.rotateLike08("leaked")
	n.run(0, "apply -f all.yaml --owner team", "reverts a forced change")
	n.run(0, "credentials rm header2-crm")

	n.rotateLike08("second")
	for _, command := range []string{"diff", "apply", "apply --force"} {
		n.run(5, command+" -f all.yaml --owner team", "former key in credential header-crm", "--adopt --prune")
	}
	n.write("valued.yaml", strings.Replace(export, "keep_secret: true", "value_file: key", 1))
	n.run(1, "diff -f valued.yaml --owner team")
	n.write("all.yaml", strings.ReplaceAll(export, "header-crm", "header2-crm"))
	n.run(0, "apply -f all.yaml --owner team --adopt --prune", "removed credential header-crm")
}

func TestAnApplyDoesNotReturnToAReplacedSecret(t *testing.T) {
	file, addr := clitest.WriteNode(t, false)
	must(t, os.WriteFile(file+".key", []byte("leaked"), 0o600))
	stop := startServer(t, file, sets("upstreams.allow_private=true", "upstreams.secrets.crm.file="+file+".key")...)
	defer stop()
	t.Chdir(t.TempDir())
	n := applyNode{t, addr}
	n.write("crm.yaml", "{kind: upstream, name: crm, spec: {secret_ref: crm, url: 'http://"+startSampleServer(t)+"/mcp'}}")
	n.run(0, "apply -f crm.yaml")
	n.write("key", "second")
	n.run(0, "credentials add header-crm --value-file key")
	n.run(0, "upstreams set crm --credential header-crm --unset secret --force")
	n.run(5, "apply -f crm.yaml", "former key in the secret crm", "mcpraft upstreams set crm --secret crm --force")
	n.run(0, "upstreams set crm --secret crm --force")
	n.run(0, "apply -f crm.yaml")
}

func TestStatusReportsASharedKeyBesidePersonalKeys(t *testing.T) {
	const key = "Zk3vQ9xT7mLp2RwYb8NcH4sJd6FgA1eU"
	n := startApplyNode(t)
	n.run(0, "upstreams add desk http://"+startSampleServer(t)+"/mcp --personal-key Authorization --header X-Desk-Account:"+key+" --header X-Readonly:true")
	const step = "upstreams set desk --unset header=X-Desk-Account"
	status, _ := n.run(0, "status", "upstream desk sends a shared key", step)
	if strings.Contains(status, key) || strings.Contains(status, "X-Readonly") {
		t.Errorf("the status has the key, or reports a setting:\n%s", status)
	}
	n.run(0, step)
	if status, _ := n.run(0, "status"); strings.Contains(status, "shared key") {
		t.Errorf("the problem remains:\n%s", status)
	}
}
