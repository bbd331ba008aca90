package e2e

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/procs"
	"github.com/mcpraft/mcpraft/test/kit/prereq"
)

func TestTheKitAloneBringsBackTheClusterAndAChosenSecond(t *testing.T) {
	t.Parallel()
	c := clustertest.New(t, "e2e", 3)
	c.WriteFile("passphrase", "correct horse battery\n")
	const kit = " --kit kit --passphrase-file passphrase"
	c.Says(0, "keys kit create kit --passphrase-file passphrase", "kit.pub")
	c.Says(0, "keys kit create other --no-passphrase")
	c.Says(5, "keys kit create kit --no-passphrase", "already exists")
	always := append(fixture.DirDestination{Path: t.TempDir()}.Settings(), fixture.Encrypt, fixture.NoKeyFile, "backup.encryption.cipher=aes_gcm")
	withKit := func(root string) []string {
		return slices.Concat(always, []string{"keys.backup=true", "keys.recovery_file=" + filepath.Join(c.Dir, "kit.pub"), rootFile(c, root)})
	}

	// One node is left out on purpose.
	c.Settings = withKit("first")
	c.Start(0)
	c.Start(1)
	c.Settings = append(always, rootFile(c, "first"))
	c.Start(2)
	for i := range c.Nodes {
		c.Ready(i)
	}
	c.Says(7, "keys kit verify kit --passphrase-file passphrase", "does not open", "keys.recovery_file")
	c.Settings = withKit("first")
	c.StopAndStart(2)
	encryptedFor(c, 2)
	token := strings.TrimSpace(c.Says(0, "token create robot"))
	c.Says(0, "pitr flush")
	c.Says(0, "backup run")
	c.Register("kept", "here")
	c.Says(0, "pitr flush")
	c.Says(8, "status --exit-code", "never been verified")
	c.Says(2, "keys kit verify kit", "--passphrase-file")
	c.Says(7, "keys kit verify other", "disk of n1", "does not open")
	c.Says(0, "keys kit verify kit --passphrase-file passphrase", "disk of n3", "segment")
	clustertest.Eventually(t, "the alarm ends", func() bool {
		out, _, _ := c.Run("status")
		return strings.Contains(out, "kit verified") && !strings.Contains(out, "never")
	})
	whole := func(when string) {
		t.Helper()
		c.Ready(0)
		if _, talk, code := c.Run("--addr", c.Nodes[0].Admin, "--token", token, "auth", "whoami"); code != 0 || c.Location(0, "kept") != "here" {
			clustertest.Violation(t, "%s: an API token of before gives %d, %s; or a write is lost", when, code, talk)
		}
	}
	lose := func(name, next string) {
		c.KillAll()
		if err := os.Remove(filepath.Join(c.Dir, name)); err != nil {
			t.Fatal(err)
		}
		c.Settings = withKit(next)
	}

	lose("first", "second")
	c.Says(4, "server"+c.ConfigFlags(0), "cannot decrypt "+filepath.Join(c.Nodes[0].DataDir(), "storage.keys"), "keys recover --kit", "without data loss")
	c.Says(4, "keys recover --kit other"+c.ConfigFlags(0), "pass the matching kit")
	for i := range c.Nodes {
		c.Says(0, "keys recover"+kit+c.ConfigFlags(i))
	}
	c.StartAll()
	whole("after keys recover")
	encryptedFor(c, 2)
	clustertest.Eventually(t, "what keys recover left is gone", func() bool {
		left, _ := filepath.Glob(filepath.Join(c.Dir, "*", "data", "recovered.keys"))
		return len(left) == 0
	})

	mistake := fixture.UnregisterLater(c, "kept")
	c.Says(0, "pitr flush")
	lose("second", "third")
	c.LoseAll()
	restore := "pitr restore --yes --to-time " + mistake.Add(-100*time.Millisecond).Truncate(time.Second).UTC().Format(time.RFC3339)
	c.Says(4, restore+c.ConfigFlags(0), "--kit")
	c.Says(0, restore+kit+c.ConfigFlags(0))
	c.Start(0)
	whole("after a restore with the kit")
}

const softHSM = "/usr/lib/softhsm/libsofthsm2.so"

// newToken makes a token of SoftHSM2 with a key that cannot be extracted. It returns the settings that name it, and
// its folder.
func newToken(c *clustertest.Cluster, label string) (settings []string, folder string) {
	c.T.Helper()
	tokens, pin := filepath.Join(c.Dir, "tokens"), filepath.Join(c.Dir, "pin")
	c.WriteFile("tokens/.keep", "")
	c.WriteFile(".config/softhsm2/softhsm2.conf", "directories.tokendir = "+tokens+"\n")
	c.WriteFile("pin", "1234\n")
	before, _ := filepath.Glob(filepath.Join(tokens, "*-*"))
	procs.RunProgram(c, nil, "softhsm2-util", "--init-token", "--free", "--label", label, "--pin", "1234", "--so-pin", "5678")
	after, _ := filepath.Glob(filepath.Join(tokens, "*-*"))
	procs.RunProgram(c, nil, filepath.Join(filepath.Dir(procs.Binary), "mcpraft-pkcs11"), "--module", softHSM, "--token", label, "--pin-file", pin, "--generate", "root")
	at := "keys.root." + label + ".pkcs11."
	return []string{at + "module=" + softHSM, at + "token=" + label, at + "key=root", at + "pin_file=" + pin},
		slices.DeleteFunc(after, func(f string) bool { return slices.Contains(before, f) })[0]
}

// moveToken connects or disconnects a token. It takes the lock of mcpraft-pkcs11, so that no
// request of a running node sees half of a token.
func moveToken(t *testing.T, from, to string) {
	t.Helper()
	module, err := os.Open(softHSM)
	if err != nil {
		t.Fatal(err)
	}
	defer module.Close()
	if err := syscall.Flock(int(module.Fd()), syscall.LOCK_EX); err != nil {
		t.Fatal(err)
	}
	clustertest.MoveFile(t, from, to)
}

func TestRootKeysInSoftHSM(t *testing.T) {
	t.Parallel()
	if _, err := os.Stat(softHSM); err != nil {
		prereq.Missing(t, "SoftHSM2 is not installed: install it, or run make tools as root")
	}
	withoutCgo := exec.CommandContext(t.Context(), "go", "build", "-o", filepath.Dir(procs.Binary), "../../cmd/mcpraft-pkcs11")
	withoutCgo.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := withoutCgo.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	c := clustertest.New(t, "e2e", 1)
	n, away := c.Nodes[0], filepath.Join(c.Dir, "away")
	first, folder := newToken(c, "first")
	second, _ := newToken(c, "second") // softhsm2-util can fail while a node logs in to any token
	c.Settings = append(first, fixture.Encrypt, fixture.NoKeyFile, "keys.hsm=true")
	c.StartAll()
	c.Register("kept", fixture.PlantedMark)
	c.StopAndStart(0)
	c.Says(0, "keys test", "first", "pkcs11", "  ok")

	moveToken(t, folder, away)
	c.Says(8, "keys test", `token "first" not found`)
	c.Says(8, "status --exit-code", "root_key", "could not start again")
	c.Register("while-away", fixture.PlantedMark)
	n.Stop()
	c.Start(0)
	n.Says("waiting for a root key", `token \"first\" not found`) // the log escapes quotes
	if h, err := c.Client(0).Health(t.Context(), adminapi.Startupz); err != nil || !strings.Contains(fmt.Sprint(h), `pkcs11:first/root: token "first" not found`) {
		t.Errorf("startupz = %+v, %v; want the key and the error", h, err)
	}
	moveToken(t, away, folder)
	c.Ready(0)

	c.Settings = append(c.Settings, second...)
	c.StopAndStart(0)
	encryptedFor(c, 2)
	moveToken(t, folder, away)
	c.StopAndStart(0)
	if c.Location(0, "kept") != fixture.PlantedMark || c.Location(0, "while-away") != fixture.PlantedMark || len(fixture.Planted(t, n.DataDir())) > 0 {
		clustertest.Violation(t, "with the second token alone a write is lost, or the disk is plain")
	}
	c.Says(8, "keys test", "  failed", "  ok")
	c.Says(5, "keys rotate", "is not responding") // the silent token would lose the ring

	n.Stop()
	c.WriteFile("pin", "wrong-pin\n")
	c.Settings = append(second, fixture.Encrypt, fixture.NoKeyFile)
	if _, talk, code := c.Run(strings.Fields("server" + c.ConfigFlags(0))...); code != 4 || !strings.Contains(talk, "rejected the PIN") || strings.Contains(talk, "waiting") || strings.Contains(talk, "wrong-pin") {
		t.Errorf("a wrong PIN gives %d, want one refusal without it:\n%s", code, talk)
	}
}

// kmsScript is a root key program that wraps a secret by encoding it after the four letters in the file
// $0.key. It fails if that file is empty. If the file $0.slow exists, it records there when it starts and ends.
const kmsScript = `read -r request
if [ -e "$0.slow" ]; then echo start >>"$0.slow"; sleep 2; echo end >>"$0.slow"; fi
key=$(cat "$0.key") data=${request#*'"data":"'}
data=${data%%'"'*}
if [ -z "$key" ]; then echo '{"error":"the KMS is down"}'; exit 1; fi
case $request in
*'"unwrap"'*)
	if [ "$data" = "${data#"$key"}" ]; then echo '{"error":"wrong key"}'; exit 1; fi
	data=$(printf %s "${data#"$key"}" | base64 -d) ;;
*) data=$key$(printf %s "$data" | base64) ;;
esac
echo "{\"data\":\"$data\"}"
`

// startWithKMS starts three nodes whose only root key is kmsScript. setKey changes the key that the given
// nodes see.
func startWithKMS(t *testing.T, settings ...string) (c *clustertest.Cluster, setKey func(key string, nodes ...int)) {
	c = clustertest.New(t, "e2e", 3)
	setKey = func(key string, nodes ...int) {
		for _, i := range nodes {
			c.WriteFile("next.key", key)
			clustertest.MoveFile(t, filepath.Join(c.Dir, "next.key"), filepath.Join(c.Dir, fmt.Sprint("kms", i, ".key")))
		}
	}
	setKey("same", 0, 1, 2)
	for i := range c.Nodes {
		c.WriteFile(fmt.Sprint("kms", i), kmsScript)
	}
	startKMSNodes(c, settings...)
	return c, setKey
}

// startKMSNodes starts each node with its copy of kmsScript, and waits until all nodes are ready.
func startKMSNodes(c *clustertest.Cluster, settings ...string) {
	c.T.Helper()
	for i := range c.Nodes {
		startKMSNode(c, i, settings...)
	}
	for i := range c.Nodes {
		c.Ready(i)
	}
}

func startKMSNode(c *clustertest.Cluster, i int, settings ...string) {
	script := filepath.Join(c.Dir, fmt.Sprint("kms", i))
	c.Settings = append([]string{fixture.NoKeyFile, "keys.root.kms.program.command=[/bin/sh, " + script + "]", "keys.root.kms.program.key=root"}, settings...)
	c.Start(i)
}

// awaitKeys makes n1 the leader, and waits until the output of keys show satisfies done.
func awaitKeys(c *clustertest.Cluster, what string, done func(out string) bool) {
	c.T.Helper()
	clustertest.Eventually(c.T, what, func() bool {
		if c.Leader() != 0 {
			c.Run("cluster", "leader", "transfer", "--to", "n1")
			return false
		}
		return done(c.Says(0, "keys show"))
	})
}

func awaitKeysTest(c *clustertest.Cluster) {
	c.T.Helper()
	clustertest.Eventually(c.T, "keys test passes", func() bool { _, _, code := c.Run("keys", "test"); return code == 0 })
}

func TestKeyThatOnlyTheLeaderHasRecreatedLocksOutNoNode(t *testing.T) {
	t.Parallel()
	c, setKey := startWithKMS(t)
	setKey("next", 0)
	c.Run("keys", "test") // fails until every node has the key
	awaitKeys(c, "the leader waits", func(out string) bool { return strings.Contains(out, "n3 could not decrypt the new keys") })
	c.KillAll()
	startKMSNodes(c)
	c.Says(8, "keys test", "still sealed for the earlier key")

	setKey("next", 1, 2)
	awaitKeysTest(c)
	if out := c.Says(0, "keys show"); strings.Contains(out, "not updating") {
		t.Errorf("the leader waits:\n%s", out)
	}
	for i := range c.Nodes {
		c.Ready(i)
	}
}

func TestRecreatedKeyLosesNoRingWhileMembersFail(t *testing.T) {
	t.Parallel()
	c, setKey := startWithKMS(t)
	awaitKeys(c, "n1 leads", func(string) bool { return true })
	c.Nodes[2].Stop()
	setKey("next", 0, 2)
	setKey("", 1)
	c.Run("keys", "test")
	awaitKeys(c, "the leader waits", func(out string) bool { return strings.Contains(out, "n2 could not decrypt") })
	c.Ready(1)
	c.KillAll()
	setKey("next", 1)
	startKMSNodes(c)
}

func TestKeysTestFailsUntilARecreatedKeyDecryptsTheRing(t *testing.T) {
	t.Parallel()
	c, setKey := startWithKMS(t, fixture.Encrypt)
	before := encryptedFor(c, 1).Nodes[0].DataKeys[0].ID
	follower := (c.Leader() + 1) % len(c.Nodes)
	setKey("next", follower)
	c.Says(8, "keys test", "cannot decrypt the key ring")
	c.Says(5, "keys rotate --revoke --yes", "cannot decrypt the key ring")

	setKey("next", 0, 1, 2)
	awaitKeysTest(c)
	c.KillAll()
	startKMSNodes(c, fixture.Encrypt)
	if encryptedFor(c, 1).Nodes[0].DataKeys[0].ID == before {
		t.Error("the data key that the earlier key decrypts is still in use")
	}
}

func TestRootKeyIsRemovedAfterAnotherKeyWasRecreated(t *testing.T) {
	t.Parallel()
	c, setKey := startWithKMS(t)
	c.KillAll()
	startKMSNodes(c, rootFile(c, "spare"))
	awaitKeys(c, "the ring is sealed for the file", func(out string) bool { return strings.Count(out, "  key ring") == 2 })
	c.KillAll()
	for i := range 2 {
		startKMSNode(c, i)
	}
	c.Ready(0)
	c.Ready(1)
	setKey("next", 0, 1, 2)
	clustertest.Eventually(t, "the ring has both entries on both nodes", func() bool {
		out, _, _ := c.Run("keys", "test")
		return strings.Count(out, "still sealed for the earlier key") == 2
	})
	startKMSNode(c, 2)
	awaitKeysTest(c)
}

func TestKeysTestChecksTheHeaderThatItCausedTheLeaderToWrite(t *testing.T) {
	t.Parallel()
	c, setKey := startWithKMS(t)
	c.KillAll()
	startKMSNodes(c, rootFile(c, "spare"))
	awaitKeys(c, "the ring is sealed for the file", func(out string) bool { return strings.Count(out, "  key ring") == 2 })
	awaitKeysTest(c)
	setKey("next", 0)
	c.Says(8, "keys test", "cannot decrypt the key ring")
	c.Says(0, "keys rotate --revoke --yes")
}

func TestNodeThatStopsWaitsForItsRootKeyProgram(t *testing.T) {
	t.Parallel()
	c, _ := startWithKMS(t, "log.format=json")
	c.WriteFile("kms2.slow", "")
	count := func(word string) int {
		text, _ := os.ReadFile(filepath.Join(c.Dir, "kms2.slow"))
		return strings.Count(string(text), word)
	}
	var test sync.WaitGroup
	defer test.Wait()
	test.Go(func() { c.Run("keys", "test") })
	clustertest.Eventually(t, "the program starts", func() bool { return count("start") > 0 })
	if c.Nodes[2].Stop(); count("start") != count("end") {
		t.Errorf("the program started %d times, but ended %d times", count("start"), count("end"))
	}
	for line := range strings.Lines(c.Nodes[2].Output.String()) {
		if !json.Valid([]byte(line)) {
			t.Errorf("the log has a line that is not JSON: %s", line)
		}
	}
}

func TestKeysTestFailsOnANodeThatIsLockedOut(t *testing.T) {
	t.Parallel()
	c, setKey := startWithKMS(t)
	c.Nodes[2].Stop()
	setKey("next", 2)
	startKMSNode(c, 2)
	clustertest.Eventually(t, "keys test fails on n3", func() bool {
		out, _, _ := c.Run("keys", "test")
		return strings.Contains(out, "n3, kms: cannot decrypt the key ring")
	})
	c.Says(0, "keys rotate --revoke --yes")
}

func TestKeysTestFailsOnANodeThatHasOnlyAnotherRootKey(t *testing.T) {
	t.Parallel()
	c, _ := startWithKMS(t)
	for name, settings := range map[string][]string{
		"kms":   {fixture.NoKeyFile, "keys.root.kms.program.command=[/bin/sh, " + filepath.Join(c.Dir, "kms2") + "]", "keys.root.kms.program.key=typo"},
		"other": {fixture.NoKeyFile, rootFile(c, "other")},
	} {
		c.Nodes[2].Stop()
		c.Settings = settings
		c.Start(2)
		clustertest.Eventually(t, "keys test fails on n3", func() bool {
			out, _, code := c.Run("keys", "test")
			return code == 8 && strings.Contains(out, "n3, "+name+": the key ring is not sealed for any root key")
		})
	}
	c.Nodes[2].Stop()
	startKMSNode(c, 2)
	awaitKeysTest(c)
	c.Ready(2)
}

func TestKeysTestFailsIfAKeyInUseWasDeletedFromTheKeyFile(t *testing.T) {
	t.Parallel()
	c := clustertest.New(t, "e2e", 3)
	c.Says(0, "keys kit create kit --no-passphrase")
	use := func(name string) {
		c.Settings = []string{fixture.NoKeyFile, "keys.recovery_file=" + filepath.Join(c.Dir, "kit.pub"), rootFile(c, name)}
	}
	read := func(name string) []byte {
		data, err := os.ReadFile(filepath.Join(c.Dir, name))
		if err != nil {
			t.Fatal(err)
		}
		return data
	}
	write := func(name string, data []byte) {
		if err := os.WriteFile(filepath.Join(c.Dir, name), data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	// deleteKey starts n3 with one more key in the named file, and then deletes the earlier key for a while.
	deleteKey := func(name, subject string) {
		t.Helper()
		old := read(name)
		c.Offline("keys", "generate", filepath.Join(c.Dir, name), "--add")
		both := read(name)
		use(name)
		c.Start(2)
		awaitKeysTest(c)
		oldKey := old[bytes.LastIndexByte(bytes.TrimSpace(old), '\n')+1:]
		write(name, bytes.Replace(both, oldKey, nil, 1))
		c.Says(8, "keys test", subject+" is not sealed for any root key", "add one of the keys ["+string(bytes.Fields(oldKey)[0])+"]")
		write(name, both)
		awaitKeysTest(c)
	}

	use("main")
	c.StartAll()
	awaitKeysTest(c)
	c.Nodes[2].Stop()
	write("copy", read("main"))
	deleteKey("copy", "n3, copy: the key ring") // only n3 has the new key, so the ring stays sealed for the old key

	c.Nodes[2].Stop()
	use("other")
	c.Says(0, "keys recover --kit kit"+c.ConfigFlags(2))
	deleteKey("other", "recovered.keys")
	if err := os.Truncate(filepath.Join(c.Nodes[2].DataDir(), "recovered.keys"), 0); err != nil {
		t.Fatal(err)
	}
	c.Says(8, "keys test", "run mcpraft keys recover again")
	c.Nodes[2].Stop()
	c.Says(0, "keys recover --kit kit"+c.ConfigFlags(2))
	c.Start(2)
	awaitKeysTest(c)
}

func TestDrillFailsIfOnlyARecreatedKeyDecryptsTheKeyRingInTheBackup(t *testing.T) {
	t.Parallel()
	c, setKey := startWithKMS(t, append(fixture.DirDestination{Path: t.TempDir()}.Settings(), "backup.schedule=", "backup.verify.schedule=", "pitr.enabled=false")...)
	await := func(command string, code int, words string) { // the node's own work on the backups can reject a command
		t.Helper()
		clustertest.Eventually(t, command, func() bool {
			out, stderr, got := c.Run(strings.Fields(command)...)
			return got == code && strings.Contains(out+stderr, words)
		})
	}
	await("backup run", 0, "")
	await("backup verify --level drill", 0, "verified")
	setKey("next", 0, 1, 2)
	awaitKeysTest(c)
	await("backup verify --level drill", 6, "run mcpraft backup run")
	await("backup run", 0, "")
	await("backup verify --level drill", 0, "verified")
}

func TestRevocationMakesEveryNodeUseARecreatedKey(t *testing.T) {
	t.Parallel()
	c, setKey := startWithKMS(t, fixture.Encrypt)
	c.Says(0, "keys test")
	setKey("next", 0, 1, 2)
	c.Says(0, "keys rotate --revoke --yes")
	clustertest.Eventually(t, "every disk is sealed for the new key", func() bool {
		return !slices.ContainsFunc(c.Nodes, func(n *clustertest.Node) bool {
			keys, _ := os.ReadFile(filepath.Join(n.DataDir(), "storage.keys"))
			envelope, _ := base64.StdEncoding.DecodeString("next")
			return !bytes.Contains(keys, envelope)
		})
	})
	c.KillAll()
	startKMSNodes(c, fixture.Encrypt)
}

func TestKeyRotationDuringAKMSOutageLocksOutNoNode(t *testing.T) {
	t.Parallel()
	c, setKey := startWithKMS(t)
	c.Says(0, "keys test") // every node can now seal without a request
	setKey("", 0, 1, 2)
	rejected := 0
	for _, n := range c.Nodes { // the test gave each node a new secret, so none can tell whether the key is still the ring's
		if _, talk, code := c.Run("--addr", n.Admin, "keys", "rotate", "--revoke", "--yes"); code == 5 && strings.Contains(talk, "the KMS is down") {
			rejected++
		}
	}
	if rejected != 3 {
		t.Errorf("%d nodes rejected the revocation, want 3", rejected)
	}
	for i := range c.Nodes {
		c.Ready(i)
	}
	setKey("same", 0, 1, 2)
	for _, n := range c.Nodes {
		c.Says(0, "--addr "+n.Admin+" keys rotate --revoke --yes")
	}
}

func TestRevocationNamesTheDisksThatAReplacedKeyDecrypts(t *testing.T) {
	t.Parallel()
	c := clustertest.New(t, "e2e", 1)
	c.Settings = []string{fixture.Encrypt, fixture.NoKeyFile, rootFile(c, "main")}
	c.StartAll()
	old := encryptedFor(c, 1).SealedFor[0]
	c.Offline("keys", "generate", filepath.Join(c.Dir, "main"), "--add")
	c.Says(0, "keys rotate --revoke --yes", old+" still decrypts the disk of n1")
	c.StopAndStart(0)
	encryptedFor(c, 1)
	if out := c.Says(0, "keys show"); strings.Contains(out, old) {
		t.Errorf("the old key remains after a restart:\n%s", out)
	}
}
