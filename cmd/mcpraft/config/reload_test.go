package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/server/operations/configdiff"
)

func loadWith(t *testing.T, assignments string) *Loaded {
	t.Helper()
	l, err := Load(Layers{Set: strings.Fields("node.name=a upstreams.commands.old.command=x upstreams.sandbox.protect=/hidden " + assignments)})
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func TestReloadChangesOnlyWhatIsSafe(t *testing.T) {
	const command = "upstreams.commands.new.command=y "
	for assignments, want := range map[string]string{ // changed keys, and keys that need a restart
		"":                                "[] []",
		"log.level=debug log.format=json": "[log.level] [log.format]",
		"backup.retention.daily=99":       "[backup.retention.daily] []",
		command:                           "[upstreams.commands.new] []",
		command + "upstreams.sandbox.default=strict":        "[] [upstreams.commands.new upstreams.sandbox.default]",
		command + "upstreams.commands.old.env_files=K=/key": "[upstreams.commands.new] [upstreams.commands.old]",
		"upstreams.commands.old.env_files=K=/hidden/key":    "[upstreams.commands.old] []",
		"upstreams.commands.old.env_files=K=/hidden/../key": "[] [upstreams.commands.old]",

		"backup.retention.daily=99 backup.destination.type=local backup.destination.path=/b": "[] [backup.destination.type backup.destination.path backup.retention.daily]",
	} {
		before, next := loadWith(t, ""), loadWith(t, assignments)
		now, changed, pending, err := before.Reload(next, nil)
		if got := fmt.Sprint(changed, pending); err != nil || got != want {
			t.Errorf("%q: got %s, %v; want %s", assignments, got, err, want)
			continue
		}
		if _, changed, again, _ := now.Reload(next, nil); len(changed) > 0 || len(again) != len(pending) {
			t.Errorf("%q: a second reload returned %v and %v", assignments, changed, again)
		}
		if keys := before.changedKeys(loadWith(t, "")); len(keys) > 0 {
			t.Errorf("%q: Reload modified %v in its receiver", assignments, keys)
		}
	}
}

func TestReloadRejectsAnEmptyFileAndAnotherNode(t *testing.T) {
	file := filepath.Join(t.TempDir(), "node.yaml")
	load := func(text string) (*Loaded, error) {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return Load(Layers{Files: []string{file}, Hostname: func() (string, error) { return "a", nil }})
	}
	before, err := load("upstreams: {allow_private: true}")
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"", "node: {name: b}", "cluster: {name: other}"} {
		next, err := load(text)
		if err == nil {
			_, _, _, err = before.Reload(next, nil)
		}
		if err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}

func TestReportsDifferInSharedSettingsOnly(t *testing.T) {
	for _, c := range []struct{ a, b, want string }{
		{"", "node.name=b log.level=debug access.mode=enforce auth.key_file=/k", ""},
		{"mcp.trusted_proxies=10.0.0.1,10.0.0.2", "mcp.trusted_proxies=10.0.0.2,10.0.0.1", ""},
		{"", "upstreams.allow_private=true", "upstreams.allow_private map[a:false b:true]"},
		{"cluster.may_differ=upstreams", "upstreams.allow_private=true", ""},
		{"", "upstreams.secrets.crm.file=/crm", "upstreams.secrets.crm map[a:(missing) b:(defined)]"},
		{"upstreams.commands.old.args=secret1", "upstreams.commands.old.args=secret2", "(value 2)"},
		{"upstreams.commands.old.args=x,y", "upstreams.commands.old.args=y,x", "upstreams.commands.old.args"},
	} {
		older := configdiff.Report{Values: map[string]configdiff.Value{"fips": {Text: "false"}}}
		var got []string
		for _, d := range configdiff.Compare(map[string]configdiff.Report{"a": loadWith(t, c.a).Report(nil), "b": loadWith(t, c.b).Report(nil), "c": older}) {
			got = append(got, fmt.Sprint(d.Key, " ", d.Values))
		}
		if text := strings.Join(got, "\n"); len(got) != min(1, len(c.want)) || !strings.Contains(text, c.want) || strings.Contains(text, "secret1") {
			t.Errorf("%q and %q: got %q, want %q", c.a, c.b, got, c.want)
		}
	}
}

func TestListedKeysExist(t *testing.T) {
	lists := [][]string{nodeKeys}
	for _, group := range reloadable {
		lists = append(lists, group.keys, group.dependsOn)
	}
	for _, keys := range lists {
		for _, key := range keys {
			if !isKey(key) {
				t.Errorf("%s is not a key", key)
			}
		}
	}
	if _, err := Load(Layers{Set: []string{"node.name=a", "cluster.may_differ=upstreams.alow_private"}}); err == nil {
		t.Error("cluster.may_differ accepted a misspelled key")
	}
}

func TestAReplacedStartupFileHasAnotherFingerprint(t *testing.T) {
	file := filepath.Join(t.TempDir(), "key")
	var l Loaded
	l.Config.Auth.Issuers = map[string]Issuer{"corp": {PublicKeyFile: file}}
	l.Config.Backup.Encryption.KeyFiles = []string{os.DevNull, file}
	var seen []map[string]string
	for _, text := range []string{"leaked", "new"} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		seen = append(seen, l.StartupSecrets())
	}
	for _, key := range []string{"auth.issuers.corp.public_key_file", "backup.encryption.key_files"} {
		if seen[0][key] == seen[1][key] {
			t.Errorf("%s has the fingerprint %q for both files", key, seen[0][key])
		}
	}
}
