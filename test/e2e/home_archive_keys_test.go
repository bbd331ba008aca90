package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/fixture"
)

func TestArchivesOfHomesOutlastEveryChangeOfKeys(t *testing.T) {
	t.Parallel()
	c := clustertest.New(t, "e2e", 1)
	c.WriteFile("notes.sh", notesServer)
	c.WriteCommands("notes: {command: /bin/sh, args: [" + filepath.Join(c.Dir, "notes.sh") + "]}\n")
	c.Says(0, "keys kit create kit --no-passphrase")
	c.Says(0, "keys generate backup.keys")
	always := slices.Concat(c.Settings, fixture.DirDestination{Path: t.TempDir()}.Settings(), []string{
		fixture.NoKeyFile, "keys.backup=true", "keys.recovery_file=" + filepath.Join(c.Dir, "kit.pub"),
		"backup.schedule=", "backup.verify.schedule=", "pitr.enabled=false",
	})
	first := rootFile(c, "first")
	second := rootFile(c, "second")
	backupKeys := "backup.encryption.key_files=" + filepath.Join(c.Dir, "backup.keys")
	restartWith := func(settings ...string) {
		c.Settings = slices.Concat(always, settings)
		c.StopAndStart(0)
	}
	c.Settings = slices.Concat(always, []string{first})
	c.StartAll()
	c.AwaitClusterVersion(fsm.MaxVersion)
	c.AddCommand("notes", "--wait", "1m")

	// backups[i] has i+1 notes.
	var backups []string
	backUp := func(want adminapi.HomePass) string {
		t.Helper()
		var b adminapi.Backup
		c.DecodeRun(&b, []string{"backup", "run"}, c.AtBackups)
		if b.HomePass == nil || b.HomePass.Archived != want.Archived || b.HomePass.Unchanged != want.Unchanged {
			t.Fatalf("homes = %+v, want %+v", b.HomePass, want)
		}
		return b.ID
	}
	addNote := func() {
		t.Helper()
		c.Says(0, "tools call notes__add", fmt.Sprintf("has %d notes", len(backups)+1))
		backups = append(backups, backUp(adminapi.HomePass{Archived: 1}))
	}
	addNote()
	for _, change := range []func(){
		func() { c.Says(0, "keys rotate") },
		func() { c.Says(0, "keys rotate --revoke --yes") },
		func() { restartWith(first, fixture.Encrypt, "backup.encryption.cipher=aes_gcm", backupKeys) },
		func() {
			c.Says(0, "keys generate backup.keys --add")
			c.Says(0, "keys generate first --add")
			restartWith(first, second, fixture.Encrypt, "backup.encryption.cipher=aes_gcm", backupKeys)
			encryptedFor(c, 3)
			restartWith(second, fixture.Decrypt, backupKeys)
		},
	} {
		change()
		backUp(adminapi.HomePass{Unchanged: 1})
		var homes adminapi.Page[adminapi.Files]
		c.RunJSON(&homes, "upstreams", "files")
		if err := os.RemoveAll(homes.Items[0].Home); err != nil {
			t.Fatal(err)
		}
		c.Says(0, "upstreams files notes --restore --yes")
		addNote()
	}

	// No key of any backup remains, except the kit.
	always = slices.Concat(always, []string{rootFile(c, "third")})
	for _, i := range []int{0, 3} {
		c.LoseAll()
		c.Settings = always
		c.Says(0, "snapshot restore --backup "+backups[i]+" --kit kit --yes"+c.ConfigFlags(0))
		c.StartAll()
		var notes string
		clustertest.Eventually(t, "the home is served", func() bool {
			stdout, _, code := c.Run("tools", "call", "notes__add")
			if code != 0 {
				c.Run("upstreams", "files", "notes", "--restore", "--yes")
			}
			notes = stdout
			return code == 0
		})
		if !clustertest.ContainsAll(notes, fmt.Sprintf("has %d notes", i+2)) {
			t.Errorf("after the restore of backup %d, the server responds with %s", i, notes)
		}
	}
}
