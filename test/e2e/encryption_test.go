package e2e

import (
	"bytes"
	"context"
	"crypto/fips140"
	"fmt"
	"io/fs"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/demo"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/trial"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

// rootFile is the setting of a root key in a file of that name, which is made if it is not there.
func rootFile(c *clustertest.Cluster, name string) string {
	path := filepath.Join(c.Dir, name)
	if _, err := os.Stat(path); err != nil {
		c.Offline("keys", "generate", path)
	}
	return "keys.root." + name + ".file=" + path
}

// encryptedFor waits until every disk is encrypted, and it and the ring are sealed for n keys.
func encryptedFor(c *clustertest.Cluster, n int) adminapi.Keys {
	c.T.Helper()
	return fixture.AwaitKeys(c, fmt.Sprint("all is encrypted for ", n, " keys"), func(all adminapi.Keys, k adminapi.NodeKeys) bool {
		return k.Protection.Encrypted && len(k.SealedFor) == n && slices.Equal(all.SealedFor, k.SealedFor)
	})
}

// plant writes at least n words into what users can write.
func plant(c *clustertest.Cluster, upstream string, n int) {
	c.T.Helper()
	secret := filepath.Join(c.T.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte(fixture.PlantedWord()), 0o600); err != nil {
		c.T.Fatal(err)
	}
	c.WriteFile("rules.yaml", "- arguments: plain\n")
	alias := fixture.PlantedWord()
	for _, command := range []string{
		"audit settings --calls --rules rules.yaml",
		"token create " + fixture.PlantedWord(),
		"credentials add " + fixture.PlantedWord() + " --header X-Key --value-file " + secret,
		"upstreams add " + alias + " " + upstream + "/" + fixture.PlantedWord(),
		"limits put " + fixture.PlantedWord() + " --limit 1000000 --window 1m",
	} {
		c.Says(0, command)
	}
	clustertest.Eventually(c.T, "a call with a word", func() bool {
		_, _, code := c.Run("tools", "call", alias+"__echo", "text="+fixture.PlantedWord())
		return code == 0
	})
	client := c.Client()
	for range n / 5 {
		c.Register(fixture.PlantedWord(), "http://"+fixture.PlantedWord())
		spec := adminapi.SessionSpec{ID: fixture.PlantedWord(), Metadata: map[string]string{fixture.PlantedWord(): fixture.PlantedWord()}}
		clustertest.Eventually(c.T, "a session with words", func() bool {
			_, _, err := client.CreateSession(c.T.Context(), &adminapi.CreateSessionRequest{IdempotencyKey: spec.ID, SessionSpec: spec})
			return err == nil
		})
	}
}

func demoAt(t *testing.T) (*demo.Server, string) {
	upstream := demo.New()
	t.Cleanup(upstream.Close)
	server := httptest.NewServer(upstream)
	t.Cleanup(func() { server.CloseClientConnections(); server.Close() })
	return upstream, server.URL
}

func TestEncryptionGoesOnGetsNewKeysAndGoesOffUnderLoad(t *testing.T) {
	t.Parallel()
	c := clustertest.New(t, "e2e", 3)
	c.Settings = []string{"shutdown.drain=12s"}
	c.StartAll()
	upstream, url := demoAt(t)
	c.Says(0, "upstreams add trial "+url)
	fixture.AwaitListed(c, 1)
	plant(c, url, 200)
	if out := c.Says(0, "status"); len(fixture.Planted(t, c.DataDirs()...)) < 3 || strings.Contains(out, "protected") != fips140.Enabled() {
		t.Fatal("the words are not found on plain disks, or status speaks of protection")
	}
	var urls []string
	for _, addr := range c.MCPAddrs() {
		urls = append(urls, "http://"+addr+"/mcp")
	}
	calls, writes := trial.New(trial.Config{URLs: urls, Token: c.Token, Prefix: "trial__", Clients: 4, Upstream: upstream}), startLoad(c)
	calling, stop := context.WithCancel(t.Context())
	var over sync.WaitGroup
	defer func() { stop(); over.Wait() }()
	over.Go(func() { calls.Run(calling) })
	roll := func(settings ...string) {
		t.Helper()
		c.Settings = append(c.Settings[:1], settings...)
		for i := range c.Nodes {
			before := calls.Report().Sum().OK
			c.StopAndStart(i)
			writes.Progress(10)
			clustertest.Eventually(t, "more calls", func() bool { return calls.Report().Sum().OK > before+20 })
		}
	}

	roll(fixture.Encrypt)
	before := encryptedFor(c, 1)
	clustertest.Eventually(t, "status reports three encrypted nodes", func() bool {
		out, _, code := c.Run("status")
		return code == 0 && strings.Contains(out, "encrypt aes_gcm, 3 of 3 nodes")
	})
	if found := fixture.Planted(t, c.DataDirs()...); len(found) > 0 {
		clustertest.Violation(t, "after the switch there are words in %v", found)
	}

	c.Says(0, "keys rotate")
	fixture.AwaitKeys(c, "each node has one data key, a new one", func(_ adminapi.Keys, k adminapi.NodeKeys) bool {
		return len(k.DataKeys) == 1 && k.DataKeys[0].Bytes > 0 && k.PlainBytes == 0 && k.DataKeys[0].ID != before.Nodes[c.Index(k.Node)].DataKeys[0].ID
	})
	c.Says(0, "keys uses key_file", "only key", "key ring", "disk of n3")

	other := "encryption.algorithm=chacha20_poly1305"
	if fips140.Enforced() {
		other = fixture.Encrypt
	}
	roll(fixture.Encrypt, fixture.NoKeyFile, rootFile(c, "keys"), rootFile(c, "next"), other)
	encryptedFor(c, 2)
	c.Says(0, "keys show", "all encrypted")
	c.Says(0, "keys uses keys", "nothing depends on key")
	roll(fixture.Encrypt, fixture.NoKeyFile, rootFile(c, "next"))
	encryptedFor(c, 1)
	c.Says(0, "keys uses "+before.SealedFor[0], "decrypts nothing")

	roll(fixture.Decrypt, fixture.NoKeyFile, rootFile(c, "next"))
	fixture.AwaitKeys(c, "no node has data keys", func(_ adminapi.Keys, k adminapi.NodeKeys) bool { return len(k.DataKeys) == 0 })
	c.Settings = slices.DeleteFunc(c.Settings, func(s string) bool { return s == fixture.Decrypt })
	c.StopAndStart(0)

	stop()
	over.Wait()
	writes.Stop()
	writes.Linearizable()
	c.SameDigest(0, 1, 2)
	c.Says(0, "audit verify")
	report := calls.Report()
	if sum := report.Sum(); !report.Clean() || sum.Failed > 0 || report.Sessions != 4 {
		clustertest.Violation(t, "of %d calls %d were lost, %d done twice, %d failed (%v); %d sessions for 4 clients", sum.Calls, sum.Lost, sum.Twice, sum.Failed, report.Reasons, report.Sessions)
	}
}

// onImages gives each node a file system in a file, if DISK_IMAGES is set; that needs root. It returns what is
// to be searched: those files, or else the folders.
func onImages(c *clustertest.Cluster) (disks []string) {
	for _, n := range c.Nodes {
		if os.Getenv("DISK_IMAGES") == "" {
			disks = append(disks, n.Dir)
			continue
		}
		image := n.Dir + ".img"
		if out, err := exec.Command("sh", "-ec", `truncate -s 256M "$0"; mkfs.ext4 -q -m 0 "$0"; mount -o loop "$0" "$1"`, image, n.Dir).CombinedOutput(); err != nil {
			c.T.Fatalf("making %s: %v\n%s", image, err, out)
		}
		c.T.Cleanup(func() { _ = exec.Command("umount", n.Dir).Run() })
		c.Configure(n, len(c.Nodes), 0)
		disks = append(disks, image)
	}
	return disks
}

func TestNoPlantedWordIsOnAnEncryptedDisk(t *testing.T) {
	t.Parallel()
	c := clustertest.New(t, "e2e", 3)
	disks, backups := onImages(c), t.TempDir()
	c.Settings = append(fixture.DirDestination{Path: backups}.Settings(), fixture.Encrypt, "backup.encryption.cipher=aes_gcm", "backup.compression=none",
		"storage.snapshot_entries=64", "storage.trailing_logs=64", "storage.ballast=0B", "sessions.max_per_principal=1000")
	c.StartAll()
	_, url := demoAt(t)
	plant(c, url, 1000)
	search := func(when string) {
		t.Helper()
		for _, n := range c.Nodes {
			if os.Getenv("DISK_IMAGES") != "" && exec.Command("sync", "-f", n.Dir).Run() != nil {
				t.Fatal("an image cannot be synced")
			}
		}
		if found := fixture.Planted(t, append(disks, backups)...); len(found) > 0 {
			clustertest.Violation(t, "%s there are words in %v", when, found)
		}
	}
	clustertest.Eventually(t, "the audit log has the words of a call", func() bool {
		out, _, _ := c.Run("audit", "ls", "--text", fixture.PlantedMark, "--limit", "1000", "-o", "json")
		return regexp.MustCompile(`"text": ?"` + fixture.PlantedMark).MatchString(out)
	})
	search("while the nodes run")

	c.Says(0, "backup run")
	c.Says(0, "backup verify --level drill")
	c.Says(0, "pitr flush")
	away := (c.Leader() + 1) % 3
	other := (away + 1) % 3
	c.Nodes[away].Kill()
	clustertest.Eventually(t, "the log is cut", func() bool {
		c.Register(fixture.PlantedWord(), fixture.PlantedWord())
		return c.Status(other).FirstLog > 1 && c.Status((away+2)%3).FirstLog > 1
	})
	c.Wipe(away)
	c.Start(away)
	c.Nodes[away].Says("installed a snapshot")
	c.Ready(away)
	c.Register("last", fixture.PlantedMark)
	c.Says(0, "pitr flush")
	c.Location(other, "last")
	clustertest.Eventually(t, "the node has written an audit event", func() bool {
		files, _ := filepath.Glob(filepath.Join(c.Nodes[other].DataDir(), "audit", "*", "*"))
		return len(files) > 0
	})
	c.KillAll()
	search("after a drill, a snapshot and kill -9")
	onlyListedFilesArePlain(t, c.Nodes[away].DataDir())

	c.Says(4, "offline status --data-dir "+c.Nodes[other].DataDir(), "is encrypted", "--config")
	c.Says(4, "audit verify "+c.Nodes[other].DataDir(), "is encrypted", "--config")
	c.Says(0, "audit verify "+c.Nodes[other].DataDir()+c.ConfigFlags(other))
	c.Says(0, "offline force-new-cluster --yes"+c.ConfigFlags(other))
	c.Settings = append(c.Settings, "pitr.enabled=false") // the restore below is of the former timeline
	c.Start(other)
	if got := c.Location(other, "last"); got != fixture.PlantedMark {
		t.Errorf("after force-new-cluster the last write is %q", got)
	}
	search("after force-new-cluster")
	c.LoseAll()
	c.Says(0, "pitr restore --latest --yes"+c.ConfigFlags(0))
	search("after a restore")
	c.Start(0)
	if got := c.Location(0, "last"); got != fixture.PlantedMark {
		t.Errorf("after the restore the last write is %q", got)
	}
	c.Nodes[0].Kill()
	c.Settings = slices.DeleteFunc(c.Settings, func(s string) bool { return s == fixture.Encrypt })
	c.Says(5, "server"+c.ConfigFlags(0), "encryption.mode is not set")
}

// onlyListedFilesArePlain holds the page of the data directory to its list.
func onlyListedFilesArePlain(t *testing.T, dir string) {
	t.Helper()
	page, err := os.ReadFile("../../docs/format/data-directory.md")
	if err != nil {
		t.Fatal(err)
	}
	_, list, _ := strings.Cut(string(page), "holds the list to that:\n\n")
	list, _, _ = strings.Cut(list, "\n\n")
	inPieces := regexp.MustCompile(`^(log/raft\.db|audit/running|audit/[^/]+/(\d+\.audit|rows-\d+))$`)
	if err := fs.WalkDir(os.DirFS(dir), ".", func(name string, _ fs.DirEntry, err error) error {
		data, _ := os.ReadFile(filepath.Join(dir, name)) // nothing of a directory
		sealed := bytes.HasPrefix(data, []byte("mcpraftF")) || bytes.HasPrefix(data, []byte("mcpraftE")) || inPieces.MatchString(name)
		if len(data) > 0 && !sealed && !strings.Contains(list, "`"+strings.TrimSuffix(name, ".tmp")+"`") {
			clustertest.Violation(t, "%s is plain, and not in the list of what stays plain", name)
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
}

func TestWhatAReleaseLeftIsRestoredIntoAnEncryptedDirectory(t *testing.T) {
	needsChaCha(t)
	c := leftNode(t)
	answerForOthers(t)
	c.Settings = append(c.Settings, fixture.Encrypt)
	c.Says(0, "pitr restore --latest --yes --into "+filepath.Join(c.Dir, "restored")+c.ConfigFlags(0))
	checkServes(c, "restored")
	c.Says(0, "keys show", "all encrypted")
}

func TestFIPSModeIsDemandedAndShown(t *testing.T) {
	t.Parallel()
	c := clustertest.New(t, "e2e", 1)
	c.Settings = []string{fixture.Encrypt, "fips=true"}
	start := func(mode string) {
		args := append([]string{"GODEBUG=fips140=" + mode, procs.Binary, "server"}, strings.Fields(c.ConfigFlags(0))...)
		c.Nodes[0].Process = procs.StartProgram(t, "n1", c.Dir, "env", args...)
	}
	start("off")
	c.Nodes[0].Says("not in FIPS 140 mode", "GODEBUG=fips140=only")
	c.Nodes[0].Wait()
	start("only")
	c.Register("approved", "yes")
	c.Says(0, "status", "FIPS module", "enforced, 1 of 1 nodes")
	c.Offline("keys", "generate", "chacha", "--cipher", "chacha20_poly1305")
	c.Says(2, "config validate"+c.ConfigFlags(0)+" --set auth.key_file="+filepath.Join(c.Dir, "chacha"), "auth.key_file", "chacha20_poly1305, which is not FIPS 140 approved")
}
