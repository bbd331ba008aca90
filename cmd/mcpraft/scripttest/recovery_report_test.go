package scripttest

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/clitest"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/command/backup"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/rootcmd"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// A recoveringNode is an encrypted node with a backup destination.
type recoveringNode struct {
	*keyedNode
	flags  []string
	events map[string]string // all audit events seen so far, by ID
}

func newRecoveringNode(t *testing.T) *recoveringNode {
	n := &recoveringNode{keyedNode: newKeyedNode(t, clitest.FreeAddrs(t, 3)), events: map[string]string{}}
	n.flags = slices.Concat(n.rootFile("root"), sets("encryption.mode=encrypt", "backup.destination.type=local", "backup.destination.path="+n.path("backups")))
	return n
}

// run runs command lines whose words contain no spaces against the node.
func (n *recoveringNode) run(lines ...string) {
	n.t.Helper()
	for _, line := range lines {
		n.ask(new(any), strings.Fields(strings.ReplaceAll(strings.TrimPrefix(line, "mcpraft "), "'", ""))...)
	}
}

// offline runs a command with the node's configuration.
func (n *recoveringNode) offline(v any, line string, more ...string) {
	n.t.Helper()
	runJSON(n.t, v, slices.Concat(strings.Fields(line), more, []string{"--config", n.file}, n.flags)...)
}

func (n *recoveringNode) exitOf(args ...string) (int, string) {
	a, stdout, stderr := clitest.NewApp()
	code := rootcmd.Execute(n.t.Context(), a, append([]string{"--addr", n.addr, "--token", clitest.Token}, args...))
	return code, stdout.String() + stderr.String()
}

func (n *recoveringNode) moveData(to string) {
	if err := os.Rename(n.path("data"), n.path(to)); err != nil {
		n.t.Fatal(err)
	}
}

// actions counts the audit events by action, and fails if an ID has named another event before.
func (n *recoveringNode) actions() map[string]int {
	n.t.Helper()
	var page adminapi.AuditPage
	n.ask(&page, "audit", "ls", "--limit", "1000")
	counts := map[string]int{}
	for _, row := range page.Items {
		text, _ := json.Marshal(row)
		if before, seen := n.events[row.ID]; seen && before != string(text) {
			n.t.Errorf("ID %s names two events:\n%s\n%s", row.ID, before, text)
		}
		n.events[row.ID] = string(text)
		counts[row.Action]++
	}
	return counts
}

// awaitUnusedChain waits until the clock has passed every chain number seen so far. A restore
// derives the number from the current second, and these tests restore more often than that.
func (n *recoveringNode) awaitUnusedChain() {
	epoch := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for id := range n.events {
		var chain, event int64
		if _, err := fmt.Sscanf(id, "n1.%d-%d", &chain, &event); err == nil {
			n.until("the clock passes chain "+id, func() bool { return time.Now().Unix()-epoch.Unix() > chain })
		}
	}
}

// anchored waits until the cluster has anchored a block of the node's chain.
func (n *recoveringNode) anchored() {
	n.until("the audit log is anchored", func() bool {
		var v adminapi.AuditVerification
		n.run("token ls")
		n.ask(&v, "audit", "verify")
		return len(v.Chains) > 0 && v.Chains[0].Blocks > 2
	})
}

func TestEveryRecoveryNamesRevocationsAndIsAudited(t *testing.T) {
	t.Parallel()
	n := newRecoveringNode(t)
	stop := startServer(t, n.file, n.flags...)
	n.write("secret", "key-of-crm")
	n.until("the first backup is taken", func() bool {
		var s adminapi.PITR
		n.ask(&s, "pitr", "flush")
		return s.Backup != ""
	})
	n.run("audit settings --calls", "credentials add crm --value-file "+n.path("secret"), "token create leaked", "token create agent",
		"auth roles put old --on server/old", "auth roles put crm --on server/crm,server/hr", "auth grant old anyone", "auth grant crm anyone")
	n.anchored()
	taken := n.takeBackup()
	n.run("snapshot save " + n.path("separate") + " --key-file " + n.keyFile("separate.keys"))
	n.run("snapshot save "+n.path("snapshot"), "pitr label before")
	stop()
	if err := os.CopyFS(n.path("behind"), os.DirFS(n.path("data"))); err != nil {
		t.Fatal(err)
	}
	stop = startServer(t, n.file, n.flags...)
	n.run("token roles agent --role user@server/crm", "token revoke leaked", "auth block user:mcpraft#mallory --reason stolen",
		"auth revoke crm anyone", "auth grant crm anyone --on server/crm",
		"auth roles put crm --permissions tools.call --on server/crm --except tool/crm/delete", "auth roles rm old --revoke")
	const permissions = `"permissions":["tools.call","prompts.get","resources.read"]`
	putOld := patchCommand(`{"kind":"role","name":"old","spec":{` + permissions + `,"resources":["server/old"]}}`)
	want := []string{
		"mcpraft auth unblock 'user:mcpraft#mallory'",
		patchCommand(`{"kind":"role","name":"crm","spec":{` + permissions + `,"resources":["server/crm","server/hr"]}}`),
		putOld,
		grantCommand("crm"),
		putOld + " && " + grantCommand("old"),
		patchCommand(`{"kind":"token","name":"agent","spec":{"roles":[{"role":"user"}]}}`),
		"mcpraft token create leaked",
	}
	n.run("pitr flush", "backup verify "+taken.ID+" --level drill")
	n.actions()
	stop()
	n.moveData("former")

	var drill backup.Verification
	if n.offline(&drill, "snapshot verify --level drill", n.path("snapshot")); drill.SealedValues == nil || *drill.SealedValues != 1 {
		t.Errorf("the drill opened %v sealed values, want 1", drill.SealedValues)
	}
	verifySeparate := []string{"snapshot", "verify", "--level", "drill", n.path("separate"), "--key-file", n.path("separate.keys")}
	fails(t, 4, "cannot open the key ring", slices.Concat(verifySeparate, n.rootFile("other"))...)

	for _, command := range []string{
		"pitr restore --to-label before", "snapshot restore --backup " + taken.ID, "snapshot restore " + n.path("snapshot"),
		"offline force-new-cluster --data-dir " + n.path("behind"),
	} {
		var plan backup.RecoveryReport
		n.offline(&plan, command, "--dry-run")
		var got []string
		for _, r := range plan.Revocations {
			got = append(got, r.Undo)
		}
		if !slices.Equal(got, want) || !plan.Kept || len(plan.Unknown) > 0 {
			t.Errorf("%s names\n%s\nunknown: %v", command, strings.Join(got, "\n"), plan.Unknown)
		}
	}

	t.Log("a restore that carries the revocations over and takes over the audit log")
	n.offline(new(any), "pitr restore --to-label before --yes --audit-from", n.path("former"))
	stop = startServer(t, n.file, n.flags...)
	var tokens adminapi.Page[adminapi.Token]
	if n.ask(&tokens, "token", "ls"); len(tokens.Items) != 1 || len(tokens.Items[0].Roles) != 1 {
		t.Errorf("tokens after the restore: %+v", tokens.Items)
	}
	if got := n.actions(); got["cluster.restore"] != 1 || got["backups.verify"] != 1 {
		t.Errorf("audit events after the restore: %v", got)
	}
	n.run("audit verify")
	stop()

	t.Log("the same snapshot again, with an audit directory that was copied by hand")
	n.moveData("second")
	n.awaitUnusedChain()
	n.offline(new(any), "snapshot restore --yes", n.path("snapshot"))
	if err := os.CopyFS(n.path("data/audit"), os.DirFS(n.path("former/audit"))); err != nil {
		t.Fatal(err)
	}
	a, _, stderr := clitest.NewApp()
	if code := rootcmd.Execute(t.Context(), a, append([]string{"server", "--config", n.file}, n.flags...)); code == 0 || !strings.Contains(stderr.String(), "offline import-audit") {
		t.Errorf("a node with a foreign audit log: exit %d, %s", code, stderr)
	}
	n.offline(new(any), "offline import-audit", n.path("former"))
	stop = startServer(t, n.file, n.flags...)
	if got := n.actions(); got["cluster.restore"] != 1 || got["backups.verify"] != 1 {
		t.Errorf("audit events after the import: %v", got)
	}
	n.run("audit verify")
	stop()

	t.Log("a forced new cluster keeps its audit log")
	n.offline(new(any), "offline force-new-cluster --yes")
	stop = startServer(t, n.file, n.flags...)
	if got := n.actions(); got["cluster.restore"] != 2 || got["backups.verify"] != 1 {
		t.Errorf("audit events after force-new-cluster: %v", got)
	}
	n.run("audit verify")
	stop()

	t.Log("all disks are lost")
	n.remove("data")
	n.awaitUnusedChain()
	n.offline(new(any), "snapshot restore --yes", n.path("snapshot"))
	defer startServer(t, n.file, n.flags...)()
	for _, command := range []string{"verify", "export"} {
		if code, out := n.exitOf("audit", command); code == 0 {
			t.Errorf("audit %s does not report the loss: %s", command, out)
		}
	}
	n.run("audit acknowledge --reason fire")
	for command, word := range map[string]string{"verify": "fire", "export": `"first_block":1`} {
		if code, out := n.exitOf("audit", command); code != 0 || !strings.Contains(out, word) {
			t.Errorf("audit %s after the acknowledgment: exit %d, %s", command, code, out)
		}
	}
	n.actions()
}

func TestRestoreKeepsWhatTheMachineHas(t *testing.T) {
	t.Parallel()
	n := newRecoveringNode(t)
	stop := startServer(t, n.file, n.flags...)
	n.run("audit settings --calls")
	n.anchored()
	n.run("backup verify "+n.takeBackup().ID, "pitr label before", "snapshot save "+n.path("snapshot"), "pitr flush")
	var point adminapi.RestorePoint
	n.until("the label is archived", func() bool {
		client, err := adminapi.New(adminapi.Config{Addrs: []string{n.addr}, Token: clitest.Token})
		if err == nil {
			point, err = client.PlanRestore(t.Context(), adminapi.RestorePointSpec{Label: "before"})
		}
		return err == nil
	})
	if err := os.MkdirAll(n.path("data/sandbox/home/memory"), 0o700); err != nil {
		t.Fatal(err)
	}
	n.write("data/sandbox/home/memory/graph", "remembered")
	n.actions()
	stop()

	var plan backup.RestoredPoint
	n.offline(&plan, "pitr restore --to-label before --dry-run --keep-revocations=false --into", n.path("look"))
	if plan.Index != point.Index || plan.LogTime != point.At || len(plan.Steps) != len(point.Steps) ||
		!strings.HasPrefix(plan.Steps[2].Command, "mcpraft pitr restore --to-label before --timeline "+point.Timeline+" --keep-revocations=false --config "+n.file) {
		t.Errorf("the CLI plans %+v, and the node %+v", plan, point)
	}

	for _, command := range []string{"pitr restore --to-label before", "snapshot restore " + n.path("snapshot"), "offline force-new-cluster"} {
		if !strings.HasPrefix(command, "offline") {
			n.offline(new(any), "offline move-aside")
		}
		n.awaitUnusedChain()
		n.offline(new(any), command, "--yes")
		stop = startServer(t, n.file, n.flags...)
		n.run("audit verify")
		if home, _ := os.ReadFile(n.path("data/sandbox/home/memory/graph")); string(home) != "remembered" || n.actions()["backups.verify"] != 1 {
			t.Errorf("after %s, the home has %q, and the audit log %v", command, home, n.actions())
		}
		stop()
	}

	t.Log("a log that cannot be read, and a missing archive, do not prevent a restore")
	var aside struct {
		Path string `json:"put_aside"`
	}
	n.offline(&aside, "offline move-aside")
	if err := os.Remove(aside.Path + "/storage.keys"); err != nil {
		t.Fatal(err)
	}
	var report backup.RecoveryReport
	n.flags = append(n.flags, sets("backup.destination.path="+n.path("empty"))...)
	if n.offline(&report, "snapshot restore --yes", n.path("snapshot")); !strings.Contains(report.AuditError, "import-audit "+aside.Path) || len(report.Unknown) == 0 {
		t.Errorf("the restore reports %+v", report)
	}
}

// patchCommand returns the command with which a plan applies a document.
func patchCommand(document string) string {
	return "printf %s '" + document + "' | mcpraft apply --patch -f -"
}

// grantCommand returns the command with which a plan grants a role to anyone.
func grantCommand(role string) string {
	return patchCommand(`{"kind":"grant","spec":{"subject":"anyone","role":"` + role + `"}}`)
}

// preserves fails unless the plan of a restore lists exactly the revocations that these commands undo.
func (n *recoveringNode) preserves(command string, want ...string) {
	n.t.Helper()
	var plan backup.RecoveryReport
	n.offline(&plan, command, "--dry-run")
	var got []string
	for _, r := range plan.Revocations {
		got = append(got, r.Undo)
	}
	if !slices.Equal(got, want) {
		n.t.Errorf("%s preserves %q, want %q; unknown: %q", command, got, want, plan.Unknown)
	}
}

func TestRestorePreservesTheLastRevocationsBeforeAStop(t *testing.T) {
	t.Parallel()
	n := newRecoveringNode(t)
	stop := startServer(t, n.file, n.flags...)
	n.takeBackup()
	n.run("token create leaked", "snapshot save "+n.path("snapshot"), "pitr flush", "pitr label last")
	stop() // archives the label
	stop = startServer(t, n.file, slices.Concat(n.flags, sets("backup.destination.type=none"))...)
	n.run("token revoke leaked")
	stop()
	n.offline(new(any), "offline move-aside")
	n.preserves("pitr restore --to-label last", "mcpraft token create leaked")
	n.flags = append(n.flags, sets("backup.destination.type=none")...)
	n.preserves("snapshot restore "+n.path("snapshot"), "mcpraft token create leaked")
}

func TestSecondRestorePreservesARevocationOnTheAbandonedTimeline(t *testing.T) {
	t.Parallel()
	n := newRecoveringNode(t)
	stop := startServer(t, n.file, n.flags...)
	n.takeBackup()
	n.run("auth roles put crm --on server/crm", "auth roles put hr --on server/hr", "pitr label a", "auth grant crm anyone", "auth grant hr anyone", "pitr label b", "pitr flush")
	stop()
	n.offline(new(any), "offline move-aside")
	n.offline(new(any), "pitr restore --to-label a --yes")
	stop = startServer(t, n.file, n.flags...)
	n.takeBackup()
	n.run("auth grant crm anyone", "auth revoke crm anyone", "pitr flush")
	stop()
	n.offline(new(any), "offline move-aside")
	n.preserves("pitr restore --to-label b", grantCommand("crm"))
}

// A node that joins has no data keys yet when its audit log is imported.
func TestAuditLogIsImportedBeforeTheFirstStart(t *testing.T) {
	t.Parallel()
	n := newRecoveringNode(t)
	stop := startServer(t, n.file, n.flags...)
	n.run("audit settings --calls", "token create planted")
	n.actions()
	stop()
	n.moveData("former")
	var done backup.ImportedAudit
	if n.offline(&done, "offline import-audit", n.path("former")); len(done.Copied) != 1 || n.holdsWord("data") {
		t.Errorf("import-audit = %+v; plain on the disk: %t", done, n.holdsWord("data"))
	}
	stop = startServer(t, n.file, slices.Concat(n.flags, sets("backup.destination.type=none"))...)
	n.until("the node has dropped the imported key", func() bool {
		_, status := n.exitOf("status", "-o", "json")
		return strings.Contains(status, `"percent": 100`)
	})
	stop()
	var v adminapi.AuditVerification
	if n.offline(&v, "audit verify", n.path("data/audit/"+done.Copied[0])); v.Chains[0].Rows == 0 {
		t.Errorf("the imported chain: %+v", v)
	}
}

func TestArchiveSaysWhatNeedsTheKitOrIsPlain(t *testing.T) {
	t.Parallel()
	n := newRecoveringNode(t)
	common := slices.Concat(n.kit(), sets("backup.destination.type=local", "backup.destination.path="+n.path("backups")))
	lost, encrypted := n.rootFile("lost"), sets("backup.encryption.cipher=aes_gcm")
	backedUp := func(what string, done func(adminapi.PITR) bool) {
		defer startServer(t, n.file, n.flags...)()
		n.until(what, func() bool {
			var s adminapi.PITR
			n.ask(&s, "pitr", "flush")
			return s.Backup != "" && done(s)
		})
	}
	n.flags = slices.Concat(common, lost)
	// The automatic first backup can precede the key ring, and then needs no key.
	backedUp("a plain backup is taken", func(adminapi.PITR) bool { n.takeBackup(); return true })
	n.flags = slices.Concat(common, lost, encrypted)
	backedUp("the status reports the plain backup", func(s adminapi.PITR) bool { return s.BackupPlain })

	n.remove("data")
	n.flags = slices.Concat(common, n.rootFile("new"), encrypted)
	n.offline(new(any), "pitr restore --latest --yes --kit", n.path("kit"))
	backedUp("the status names the kit", func(s adminapi.PITR) bool { return len(s.Locked) > 0 && s.Locked[len(s.Locked)-1].Kit })

	a, stdout, _ := clitest.NewApp()
	var partly, whole adminapi.PITRVerification
	code := rootcmd.Execute(t.Context(), a, slices.Concat([]string{"pitr", "verify", "-o", "json", "--config", n.file}, n.flags))
	if err := json.Unmarshal(stdout.Bytes(), &partly); err != nil || code != 4 || len(partly.Unopened) != 1 {
		t.Fatalf("pitr verify without the kit: exit %d, %s", code, stdout)
	}
	if n.offline(&whole, "pitr verify --kit", n.path("kit")); whole.Segments != partly.Segments+partly.Unopened[0].Segments {
		t.Errorf("with the kit: %+v; without: %+v", whole, partly)
	}
}

func TestEveryRecoveryKeepsTheClusterKeysRevoked(t *testing.T) {
	t.Parallel()
	n := newRecoveringNode(t)
	n.flags = slices.Concat(n.flags, sets("backup.encryption.cipher=aes_gcm", "backup.encryption.key_files=["+n.keyFile("backup.keys")+"]"))
	stop := startServer(t, n.file, n.flags...)
	n.write("secret", "key-of-crm")
	n.until("the first backup is taken", func() bool {
		var s adminapi.PITR
		n.ask(&s, "pitr", "flush")
		return s.Backup != ""
	})
	n.run("credentials add crm --value-file "+n.path("secret"), "snapshot save "+n.path("snapshot"), "pitr label before")
	stop()
	if err := os.CopyFS(n.path("behind"), os.DirFS(n.path("data"))); err != nil {
		t.Fatal(err)
	}
	stop = startServer(t, n.file, n.flags...)
	n.run("keys rotate --revoke --yes", "pitr flush")
	stop()

	for _, command := range []string{"pitr restore --to-label before", "snapshot restore " + n.path("snapshot"), "offline force-new-cluster"} {
		if n.remove("data"); strings.HasPrefix(command, "offline") {
			if err := os.Rename(n.path("behind"), n.path("data")); err != nil {
				t.Fatal(err)
			}
		}
		for _, flags := range []string{" --dry-run", " --yes"} {
			var plan backup.RecoveryReport
			n.offline(&plan, command+flags)
			if len(plan.Revocations) != 1 || !plan.Kept || !strings.Contains(plan.Revocations[0].What, "had its keys revoked") || len(plan.Unresolved) > 0 {
				t.Errorf("%s%s: %+v", command, flags, plan)
			}
		}
		stop = startServer(t, n.file, slices.Concat(n.flags, sets("backup.destination.type=none"))...)
		n.run("snapshot save " + n.path("restored"))
		stop()
		var drill backup.Verification
		if n.offline(&drill, "snapshot verify --level drill", n.path("restored")); drill.SealedValues == nil || *drill.SealedValues != 1 {
			t.Errorf("after %s, the drill opened %v sealed values, want 1", command, drill.SealedValues)
		}
		n.remove("restored")
	}
}
