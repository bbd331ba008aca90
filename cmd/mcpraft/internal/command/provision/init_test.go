package provision

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/config"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/bundle"
	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/cli"
	"github.com/mcpraft/mcpraft/test/kit/oauthtest"
)

// A workstation runs init on one directory.
type workstation struct {
	directory
	t      *testing.T
	home   string
	output *bytes.Buffer // of the latest run
}

func newWorkstation(t *testing.T) *workstation {
	home := t.TempDir()
	w := &workstation{directory(filepath.Join(home, "prod")), t, home, nil}
	w.must(os.WriteFile(filepath.Join(home, "secret"), []byte("example-of-a-secret\r\n"), 0o600))
	return w
}

func (w *workstation) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *workstation) run(flags string) error {
	env := map[string]string{"XDG_CONFIG_HOME": w.home}
	w.output = new(bytes.Buffer)
	cmd := newInitCommand(&cli.App{Stdout: w.output, Stderr: w.output, Getenv: func(name string) string { return env[name] }, Flags: cli.GlobalFlags{Output: cli.FormatTable}})
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	cmd.SetArgs(append([]string{string(w.directory)}, strings.Fields(strings.ReplaceAll(flags, "~", w.home))...))
	return cmd.ExecuteContext(w.t.Context())
}

func (w *workstation) fails(flags, want string) {
	w.t.Helper()
	if err := w.run(flags); err == nil || !strings.Contains(err.Error(), want) {
		w.t.Errorf("init %s: got %v, want %q", flags, err, want)
	}
}

func (w *workstation) text(name string) string {
	w.t.Helper()
	content, err := os.ReadFile(w.path(name))
	w.must(err)
	return string(content)
}

func (w *workstation) edit(pattern, replacement string) {
	w.must(w.write(sharedFile, []byte(regexp.MustCompile(pattern).ReplaceAllString(w.text(sharedFile), replacement)), public))
}

// unpack validates a node's bundle as the node would.
func (w *workstation) unpack(node string) config.Config {
	w.t.Helper()
	files, err := bundle.Decode(strings.NewReader(w.text(node + ".tar")))
	w.must(err)
	dir := directory(w.t.TempDir())
	for name, content := range files {
		w.must(dir.write(name, bytes.ReplaceAll(content, []byte(bundle.Dir), []byte(dir)), private))
	}
	loaded, err := config.Load(config.Layers{Files: []string{dir.path(bundle.Config)}})
	w.must(err)
	w.must(loaded.CheckFiles())
	return loaded.Config
}

func TestBundlesAreCompleteAndOmitTheOfflineSecrets(t *testing.T) {
	w := newWorkstation(t)
	w.must(w.run(`--nodes 007.Example.org,10.0.0.2,fd00::3 --public-url https://mcp.example.org/gateway --issuer https://id.example.org
		--client-id 0123 --client-secret-file ~/secret --backup s3://backups/mcp/ --s3-access-key-file ~/secret --s3-secret-key-file ~/secret`))
	for _, name := range []string{"007", "node-10-0-0-2", "node-fd00--3"} {
		c := w.unpack(name)
		if c.Node.Name != name || c.Access.Mode != "enforce" || c.Encryption.Mode != "encrypt" || c.Backup.Destination.S3.Prefix != "mcp" || c.Upstreams.AllowPrivate {
			t.Errorf("%s has %+v", name, c)
		}
		if archive := w.text(name + ".tar"); strings.Contains(archive, w.text(caKeyFile)) || strings.Contains(archive, w.text(kitFile)) {
			t.Errorf("the bundle of %s has an offline secret", name)
		}
		for _, file := range []string{secretsDir, name + ".tar"} {
			if info, err := os.Stat(w.path(file)); err != nil || info.Mode().Perm()&0o077 != 0 {
				t.Errorf("%s is not private: %v", file, err)
			}
		}
	}
}

func TestSignInNeedsNoClientSecret(t *testing.T) {
	const flags = "--nodes a --backup none --public-url https://mcp.example.org --issuer https://id.example.org --client-id gateway "
	w, key, token := newWorkstation(t), filepath.Join(t.TempDir(), "key"), filepath.Join(t.TempDir(), "token")
	w.must(os.WriteFile(key, []byte(oauthtest.NewClientKey().PEM()), private))
	w.must(os.WriteFile(token, []byte("a.b.c"), public))
	w.fails(flags, "one of --client-secret-file")
	w.fails(flags+"--private-key-file "+token, "invalid --private-key-file: the key must be a private key")
	w.fails(flags+"--client-assertion-file token", "must be an absolute path")
	if w.has(secretsDir) {
		t.Error("invalid flags created secrets")
	}
	for range 2 {
		w.must(w.run(flags + "--private-key-file " + key))
	}
	if login := w.unpack("a").Auth.Issuers["corp"].Login; filepath.Base(login.PrivateKeyFile) != bundle.LoginKey || login.ClientSecretFile != "" {
		t.Errorf("with a key: %+v", login)
	}
	w = newWorkstation(t)
	w.must(w.run(flags + "--client-assertion-file " + token))
	if login := w.unpack("a").Auth.Issuers["corp"].Login; login.ClientAssertionFile != token || login.ClientSecretFile != "" {
		t.Errorf("with a token: %+v", login)
	}
}

func TestSecretsAreNeverGeneratedAgain(t *testing.T) {
	w := newWorkstation(t)
	w.must(w.run("--nodes a,b,c --backup none"))
	before := w.text("a.tar")
	w.must(os.Remove(w.path(caKeyFile)))
	w.must(os.Remove(w.path(sharedFile)))
	for _, flags := range []string{"--nodes a,b,c --backup none", "--nodes a,b,c --backup none", "", "--add a"} {
		if w.must(w.run(flags)); w.text("a.tar") != before {
			t.Errorf("init %s changed the bundle", flags)
		}
	}
	w.edit("\nmcp:", "\naccess: {mode: enforce}\nmcp:") // as earlier releases wrote it
	w.must(w.run("--nodes a,b,c"))
	w.fails("--nodes a,b,c --backup /mnt/backups", "other contents")
	w.fails("--nodes a,b,d --backup none", "other contents")
	w.fails("--add d", "cannot read secrets/ca.key")
	w.must(os.Remove(w.path("secrets/keys")))
	w.fails("", "cannot read secrets/keys")
	w.must(os.RemoveAll(string(w.directory)))
	w.fails("--nodes a,b,c --backup none", "may belong to another cluster")
}

func TestAddAndRenewRetainEditsAndTheValidity(t *testing.T) {
	w := newWorkstation(t)
	w.must(w.run("--nodes a,b,c --backup none --validity 90d"))
	w.edit("allow_private: false", "allow_private: true # edited")
	w.must(w.run("--add d"))
	w.edit(`join:.*\n( +- .*\n)+`, "join: [a:7442, b:7442, d:7442]\n")
	before := w.text("secrets/nodes/a.crt")
	w.must(w.run("--add e,f --renew"))
	if c := w.unpack("f"); len(c.Cluster.Join) != 5 || !c.Upstreams.AllowPrivate || !strings.Contains(w.text(sharedFile), "# edited") {
		t.Errorf("shared.yaml:\n%s", w.text(sharedFile))
	}
	if w.has("c.tar") || w.text("secrets/nodes/a.crt") == before {
		t.Error("c still has a bundle, or a was not renewed")
	}
	if cert := w.certificate(node{Name: "f"}); cert.NotAfter.Sub(cert.NotBefore) != 90*24*time.Hour+5*time.Minute {
		t.Errorf("the certificate expires at %v", cert.NotAfter)
	}
	w.edit(`name: "prod"`, "name: other")
	w.fails("", "the CA belongs to cluster prod")
}

func TestOnlyOneNodeCanBootstrapAlone(t *testing.T) {
	w := newWorkstation(t)
	w.must(w.run("--nodes a --backup none"))
	w.must(w.run("--add b"))
	if a, b := w.unpack("a").Cluster, w.unpack("b").Cluster; a.BootstrapExpect != 1 || b.BootstrapExpect != 0 {
		t.Errorf("a has %+v, and b has %+v", a, b)
	}
}

func TestInvalidFlagsWriteNothing(t *testing.T) {
	w := newWorkstation(t)
	for flags, want := range map[string]string{
		"":                                  "1, 3 or 5",
		"--nodes a,b":                       "1, 3 or 5",
		"--nodes a.x,a.y,b":                 "another node has the name a",
		"--nodes root@a":                    "must be a host name",
		"--nodes a":                         "without --backup",
		"--nodes a --backup=":               "must not be empty",
		"--nodes a --backup backups":        "absolute path",
		"--nodes a --s3-endpoint https://s": "without a bucket",
		"--nodes a --public-url http://a":   "https://",
		"--nodes a --trusted-proxies lb":    "mcp.trusted_proxies",
		"--nodes a --validity 0s":           "at least 1h",
		"--validity 90d":                    "add --renew",
	} {
		if w.fails(flags, want); w.has(".") {
			t.Fatalf("init %s created the directory", flags)
		}
	}
}
