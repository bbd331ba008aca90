package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestEveryEvidenceOfTheControlsCanBePrinted runs each command of docs/controls.md as it is written.
func TestEveryEvidenceOfTheControlsCanBePrinted(t *testing.T) {
	text, err := os.ReadFile("../../docs/controls.md")
	if err != nil {
		t.Fatal(err)
	}
	commands := regexp.MustCompile("`(mcpraft [^`]+)`").FindAllStringSubmatch(string(text), -1)
	if len(commands) < 20 {
		t.Fatalf("the page has %d commands, want at least 20", len(commands))
	}
	file, addr := writeNode(t, false)
	dir := filepath.Dir(file)
	configured, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	backups := filepath.Join(dir, "backups")
	if err := os.Mkdir(backups, 0o700); err != nil {
		t.Fatal(err)
	}
	kit, keys := filepath.Join(dir, "recovery.kit"), filepath.Join(dir, "root.keys")
	runJSON(t, new(any), "keys", "generate", keys)
	runJSON(t, new(any), "keys", "kit", "create", kit, "--no-passphrase")
	configured = fmt.Appendf(configured, "backup: {destination: {type: local, path: %q}}\n", backups)
	configured = fmt.Appendf(configured, "encryption: {mode: encrypt}\nkeys: {root: {key_file: {file: %q}}, recovery_file: %q}\n", keys, kit+".pub")
	if err := os.WriteFile(file, configured, 0o600); err != nil {
		t.Fatal(err)
	}
	defer startServer(t, file)()
	commands = append([][]string{{"", "mcpraft limits put crm --limit 100 --window 1m"}}, commands...) // a change that rows tell of
	for _, c := range commands {
		a, stdout, stderr := testApp()
		a.getenv = func(name string) string {
			return map[string]string{"MCPRAFT_ADDR": addr, "MCPRAFT_TOKEN": testToken, "XDG_CONFIG_HOME": dir}[name]
		}
		code := a.run(t.Context(), splitWords(strings.NewReplacer("/etc/mcpraft/mcpraft.yaml", file, "recovery.kit", kit).Replace(c[1]))[1:])
		if code != 0 && code != int(exitDegraded) || stdout.Len()+stderr.Len() == 0 { // doctor finds a node without TLS worth a word
			t.Errorf("%s: exit %d\n%s%s", c[1], code, stdout, stderr)
		}
	}
}
