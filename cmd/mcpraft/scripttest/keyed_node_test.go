package scripttest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/rootcmd"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// kmsScript is a root key that opens what it has wrapped for as long as the file that it is given is the same.
const kmsScript = `#!/bin/sh
read -r request
read -r key <"$1" || exit 1
data=${request##*\"data\":\"}
data=${data%\"*}
case $request in
*'"op":"wrap"'*) data=$(printf %s "$key:$data" | base64 | tr -d '\n') ;;
*) data=$(printf %s "$data" | base64 -d); [ "${data%:*}" = "$key" ] || exit 1; data=${data#*:} ;;
esac
printf '{"data":"%s"}' "$data"
`

// A keyedNode is a cluster of one with a destination, and a folder for its keys.
type keyedNode struct {
	t          *testing.T
	file, addr string
	token      string // that somebody has made
}

func newKeyedNode(t *testing.T, addrs []string) *keyedNode {
	n := &keyedNode{t: t}
	n.file, n.addr = clitest.WriteNodeAt(t, false, addrs)
	n.write("kms", kmsScript)
	return n
}

func (n *keyedNode) path(name string) string { return filepath.Join(filepath.Dir(n.file), name) }

func (n *keyedNode) write(name, text string) {
	if err := os.WriteFile(n.path(name), []byte(text), 0o700); err != nil {
		n.t.Fatal(err)
	}
}

func (n *keyedNode) remove(name string) {
	if err := os.RemoveAll(n.path(name)); err != nil {
		n.t.Fatal(err)
	}
}

// keyFile makes one.
func (n *keyedNode) keyFile(name string) string {
	runJSON(n.t, new(any), "keys", "generate", n.path(name))
	return n.path(name)
}

// rootFile makes a root key in a file, and returns its settings; so do rootProgram and kit.
func (n *keyedNode) rootFile(name string) []string {
	return sets("keys.root." + name + ".file=" + n.keyFile(name))
}

func (n *keyedNode) rootProgram(key string) []string {
	n.write("kms.key", key+"\n")
	return sets("keys.root.kms.program.command="+n.path("kms")+","+n.path("kms.key"), "keys.root.kms.program.key=mcpraft")
}

func (n *keyedNode) kit() []string {
	runJSON(n.t, new(any), "keys", "kit", "create", n.path("kit"), "--no-passphrase")
	return sets("keys.recovery_file=" + n.path("kit.pub"))
}

func sets(settings ...string) (flags []string) {
	for _, s := range settings {
		flags = append(flags, "--set", s)
	}
	return flags
}

// ask runs a command against the node, by the API token once there is one: that needs the key ring.
func (n *keyedNode) ask(v any, args ...string) {
	n.t.Helper()
	runJSON(n.t, v, append([]string{"--addr", n.addr, "--token", cmp.Or(n.token, clitest.Token)}, args...)...)
}

// takeBackup takes a backup. It waits for the node's own work on the backups, which can start at any time.
func (n *keyedNode) takeBackup() (taken adminapi.Backup) {
	n.t.Helper()
	n.until("no other backup operation runs", func() bool {
		a, stdout, stderr := clitest.NewApp()
		code := rootcmd.Execute(n.t.Context(), a, []string{"--addr", n.addr, "--token", cmp.Or(n.token, clitest.Token), "backup", "run", "-o", "json"})
		if code != fault.Conflict.Exit() && (code != 0 || json.Unmarshal(stdout.Bytes(), &taken) != nil) {
			n.t.Fatalf("backup run: exit %d\n%s%s", code, stdout, stderr)
		}
		return code == 0
	})
	return taken
}

func (n *keyedNode) makeToken() {
	var made struct{ Token string }
	n.ask(&made, "token", "create", "alice", "--admin")
	n.token = made.Token
}

// holdsWord reports whether any file below name has the word that the tests write.
func (n *keyedNode) holdsWord(name string) (found bool) {
	if err := filepath.WalkDir(n.path(name), func(path string, _ fs.DirEntry, err error) error {
		data, _ := os.ReadFile(path) // nothing of a directory
		found = found || bytes.Contains(data, []byte("planted"))
		return err
	}); err != nil {
		n.t.Fatal(err)
	}
	return found
}

// until asks again and again, for half a minute at most.
func (n *keyedNode) until(what string, done func() bool) {
	n.t.Helper()
	tick, late := time.NewTicker(20*time.Millisecond), time.After(30*time.Second)
	defer tick.Stop()
	for !done() {
		select {
		case <-tick.C:
		case <-late:
			n.t.Fatal("never: " + what)
		}
	}
}

// heads are those of the key ring and of the data keys.
func (n *keyedNode) heads() (ring, disk string) {
	client, err := adminapi.New(adminapi.Config{Addrs: []string{n.addr}, Token: clitest.Token})
	if err != nil {
		n.t.Fatal(err)
	}
	defer client.Close()
	sealed, err := client.SealedHeads(n.t.Context())
	if err != nil {
		n.t.Fatal(err)
	}
	return string(sealed[0].Head), string(sealed[1].Head)
}
