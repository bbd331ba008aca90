package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/internal/storage/seal"
	"github.com/mcpraft/mcpraft/raftnode/peer"
)

// A node does not start without what backups are opened with.
func TestFilesOfBackupsAreRead(t *testing.T) {
	dir := t.TempDir()
	key, err := seal.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	write := func(name, text string, mode os.FileMode) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chmod(path, mode); err != nil { // WriteFile's is masked
			t.Fatal(err)
		}
		return path
	}
	keys, access, secret := write("keys", string(seal.FormatKeys(key)), 0o600), write("access", "a", 0o644), write("secret", "a-long-secret", 0o600)
	good := []string{
		"node.name=node-1", "backup.destination.type=s3", "backup.destination.s3.endpoint=https://s3.test", "backup.destination.s3.bucket=backups",
		"backup.destination.s3.access_key_file=" + access, "backup.destination.s3.secret_key_file=" + secret, "backup.encryption.key_files=" + keys,
	}
	for change, want := range map[string]string{
		"": "",
		"backup.encryption.key_files=" + dir + "/none":                                "backup.encryption.key_files[0]: key file",
		"backup.destination.s3.ca_file=" + dir + "/none":                              "backup.destination.s3: ca_file",
		"backup.destination.s3.secret_key_file=" + write("open", "s", 0o644):          "secret_key_file: " + dir + "/open is readable by all users",
		"backup.destination.s3.access_key_file=" + write("words", "two words", 0o600): "backup.destination.s3: access_key_file",
	} {
		set := good
		if change != "" {
			set = append(set[:len(set):len(set)], change)
		}
		loaded, err := Load(Layers{Set: set, Hostname: namedHost("node-1")})
		if err != nil {
			t.Fatal(err)
		}
		err = loaded.CheckFiles()
		if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: %v; want %q", change, err, want)
		}
	}
}

// Nodes that agree must look as if they do, and others must not.
func TestFingerprintIsThatOfTheValue(t *testing.T) {
	print := func(text string) string {
		t.Helper()
		path := filepath.Join(t.TempDir(), "token")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return Fingerprint(path)
	}
	const token = "0123456789abcdef0123456789abcdef"
	want := print(token) // printf %s TOKEN | sha256sum
	if want != "sha256:3eb1bd43" {
		t.Errorf("the fingerprint is %s", want)
	}
	for _, text := range []string{token + "\n", token + "\r\n", "\ufeff" + token, " " + token + "\n\n"} {
		if got := print(text); got != want {
			t.Errorf("%q has the fingerprint %s, want %s", text, got, want)
		}
	}
	if print("1"+token[1:]) == want {
		t.Error("another token has the same fingerprint")
	}
	if a, b := print("one\ntwo\n"), print("\ufeffone \r\ntwo"); a != b {
		t.Errorf("lines of Windows have another fingerprint: %s and %s", a, b)
	}
}

func TestFilesWithAMarkAreRead(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	const token = "0123456789abcdef0123456789abcdef"
	file := write("node.yaml", "\ufeff# One of three.\r\nnode:\r\n  name: node-7\r\n")
	loaded, err := Load(Layers{Files: []string{file}})
	if err != nil || loaded.Config.Node.Name != "node-7" {
		t.Errorf("the configuration: %v", err)
	}
	if secret, err := ReadSecret(write("token", "\ufeff"+token+"\r\n")); err != nil || secret != token {
		t.Errorf("the token is %q (%v)", secret, err)
	}
	commands, err := ReadCommands(write("commands.yaml", "\ufeff# mine\r\nfiles:\r\n  command: npx\r\n"))
	if err != nil || commands["files"].Command != "npx" {
		t.Errorf("the commands are %v (%v)", commands, err)
	}
	if _, err := Load(Layers{Files: []string{write("wide.yaml", "#\x00 \x00")}}); err == nil || !strings.Contains(err.Error(), "UTF-16") {
		t.Errorf("UTF-16 is not named: %v", err)
	}
}

// The one line that differs between the nodes was copied with the others.
func TestAnAddressOfAnotherNodeIsFoundByTheCertificate(t *testing.T) {
	dir := t.TempDir()
	ca, err := peer.MakeCA("prod")
	if err != nil {
		t.Fatal(err)
	}
	pair, err := ca.Issue("node-2", []string{"node-2", "10.0.0.2"}, 0)
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string][]byte{"crt": pair.Cert, "key": pair.Key, "ca": ca.Pair().Cert} {
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for advertise, wrong := range map[string]bool{"node-2:7442": false, "10.0.0.2:7442": false, "10.0.0.9:7442": false, "node-1:7442": true} {
		file := filepath.Join(dir, "mcpraft.yaml")
		text := "node: {name: node-2}\ncluster: {name: prod, join: [node-1:7442, node-2:7442]}\nauth: {key_file: /etc/keys}\n" +
			"listen: {peer: {addr: '0.0.0.0:7442', tls: node, advertise: '" + advertise + "'}}\n" +
			"tls: {profiles: {node: {cert_file: " + dir + "/crt, key_file: " + dir + "/key, ca_file: " + dir + "/ca}}}\n"
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		loaded, err := Load(Layers{Files: []string{file}})
		if err != nil {
			t.Fatal(err)
		}
		if err := loaded.CheckFiles(); strings.Contains(fmt.Sprint(err), "node-1:7442 belongs to another node") != wrong {
			t.Errorf("%s: %v", advertise, err)
		}
	}
}

func TestInvalidTextInAnUpstreamsSecretIsReportedButStopsNoStart(t *testing.T) {
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte("\u200bkey"), 0o600); err != nil {
		t.Fatal(err)
	}
	for at, c := range map[string]Upstreams{
		"upstreams.secrets.crm.file":       {Secrets: map[string]UpstreamSecret{"crm": {File: secret}}},
		"upstreams.commands.crm.env_files": {Commands: map[string]Command{"crm": {EnvFiles: []string{"A=" + secret + ".absent", "KEY=" + secret}}}},
	} {
		loaded, err := Load(Layers{})
		if err != nil {
			t.Fatal(err)
		}
		loaded.Config.Upstreams = c
		if err := loaded.CheckFiles(); err == nil || strings.Count(err.Error(), at) != 1 || !strings.Contains(err.Error(), "U+200B") {
			t.Errorf("%s: got %v", at, err)
		}
		if err := loaded.CheckFilesAtStart(); err != nil {
			t.Errorf("%s prevents a start: %v", at, err)
		}
	}
}
