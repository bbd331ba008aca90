package provision

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/internal/bundle"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/raftnode/peer"
)

func (w *workstation) bundle(node string) bundle.Files {
	w.t.Helper()
	files, err := bundle.Decode(strings.NewReader(w.text(node + ".tar")))
	w.must(err)
	return files
}

// accepts reports whether a node with bundle a trusts the certificate in bundle b.
func accepts(a, b bundle.Files) bool {
	_, err := peer.NewCredentials(peer.Pair{Cert: b[bundle.NodeCert], Key: b[bundle.NodeKey]}, a[bundle.CACert])
	return err == nil
}

func TestAdjacentStagesOfACAReplacementTrustEachOther(t *testing.T) {
	w := newWorkstation(t)
	w.must(w.run("--nodes a,b,c --backup none"))
	w.fails("--replace-ca switch", "before stage start")
	w.fails("--replace-ca finish", "before stage start")
	w.fails("--replace-ca=", "must be start, switch or finish")
	for range 2 {
		stolen, previous := w.bundle("a"), w.bundle("a")
		for stage := range strings.FieldsSeq("start switch finish switch start switch finish") {
			w.must(w.run("--yes --replace-ca " + stage))
			now, archive := w.bundle("a"), w.text("a.tar")
			if w.unpack("b"); !accepts(previous, now) || !accepts(now, previous) || accepts(now, stolen) == (stage == stageFinish) || accepts(stolen, now) != (stage == stageStart) {
				t.Fatalf("stage %s has the wrong certificates", stage)
			}
			for _, flags := range []string{"--replace-ca " + stage, ""} {
				if w.must(w.run(flags)); w.text("a.tar") != archive {
					t.Errorf("init %s changed the bundle at stage %s", flags, stage)
				}
			}
			if previous = now; stage == stageStart {
				w.fails("--replace-ca finish", "before stage switch")
			}
		}
	}
	w.must(w.certificate(node{Name: "c"}).VerifyHostname("prod.mcpraft.internal"))
}

func TestReplaceTokenUpdatesTheBundlesAndTheContext(t *testing.T) {
	w := newWorkstation(t)
	w.must(w.run("--nodes a --backup none"))
	old := w.text("secrets/token")
	w.must(os.Rename(w.path("secrets/keys"), w.path("keys")))
	if w.fails("--replace-token", "cannot read secrets/keys"); w.text("secrets/token") != old {
		t.Error("a failed run replaced the token")
	}
	w.must(os.Rename(w.path("keys"), w.path("secrets/keys")))
	w.must(w.run("--replace-token"))
	token := w.text("secrets/token")
	if token == old || string(w.bundle("a")[bundle.Token]) != token || !strings.Contains(w.text("../mcpraft/contexts.yaml"), strings.TrimSpace(token)) {
		t.Error("the old token is still in use")
	}
}

func TestCommandIsAddedToEveryFormOfTheFile(t *testing.T) {
	const flags = "--command files --env KEY=hidden -- npx -y @scope/a:b #1"
	for _, upstreams := range []string{
		"",
		"upstreams:\n",
		"upstreams: {}\n",
		"upstreams: {allow_private: True} # retained\n",
		"upstreams:\n  # retained\n  allow_private: true\n",
		"upstreams:\r  commands: # retained\r",
		"upstreams:\r\n    commands: {}\r\n",
		"upstreams: {commands: {other: {command: é}}}\n",
		"upstreams:\n  commands:\n    other:\n      command: x # retained\n",
	} {
		w := newWorkstation(t)
		w.must(w.run("--nodes a --backup none"))
		w.edit(`upstreams:\n.*\n`, upstreams)
		w.must(w.run(flags))
		text := w.text(sharedFile)
		c := w.unpack("a").Upstreams.Commands["files"]
		if c.Command != "npx" || !slices.Equal(c.Args, []string{"-y", "@scope/a:b", "#1"}) || string(w.bundle("a")["files.KEY.secret"]) != "hidden\n" ||
			strings.Contains(text, "hidden") || strings.Contains(text, "# retained") != strings.Contains(upstreams, "# retained") {
			t.Errorf("%q became:\n%s", upstreams, text)
		}
		w.must(w.run(flags))
		w.must(w.run("--add b"))
	}
}

func TestInvalidCommandsChangeNothing(t *testing.T) {
	w := newWorkstation(t)
	w.must(w.run("--nodes a --backup none"))
	w.must(w.run("--command files --env KEY=first -- npx"))
	before := w.text(sharedFile)
	for flags, want := range map[string]string{
		"--command files --env KEY=second -- uvx":                "already exists",
		"--command my-files -- npx":                              "invalid --command",
		"--command= -- npx":                                      "invalid --command",
		"--command x":                                            "then the program",
		"--command x --env UNSET -- npx":                         "not set",
		"--command x --env ../A=b -- npx":                        "must be a variable name",
		"--command x --env A=b -- cat /etc/mcpraft/other.secret": "cannot read secrets/other.secret",
		"--env A=b": "requires --command",
		"-- npx":    "accepts 1 arg",
	} {
		if w.fails(flags, want); w.text(sharedFile) != before || w.text("secrets/files.KEY.secret") != "first\n" || w.has("secrets/x.A.secret") {
			t.Fatalf("init %s changed a file", flags)
		}
	}
}

func TestDamagedFilesCauseNoPanic(t *testing.T) {
	w := newWorkstation(t)
	w.must(w.run("--nodes a --backup none"))
	w.must(w.run("--replace-ca start"))
	files := []string{sharedFile, bundle.CACert, bundle.Kit, caKeyFile, "secrets/token", "secrets/keys", "secrets/nodes/a.crt", "secrets/nodes/a.key", oldCAFile + ".crt", newCAFile + ".key"}
	for _, name := range files {
		contents := []string{"", "-----BEGIN CERTIFICATE-----\n-----END CERTIFICATE-----\n"}
		if name == sharedFile {
			contents = append(contents, "# comment\n", "---\n", "null", "[]", "7", "\x00\xff", "cluster:", "cluster: {join: [~, [a]]}", "cluster: {join: a:1}")
		}
		for _, content := range contents {
			damaged := &workstation{directory(t.TempDir()), t, t.TempDir(), nil}
			w.must(os.CopyFS(string(damaged.directory), os.DirFS(string(w.directory))))
			w.must(damaged.write(name, []byte(content), private))
			err := damaged.run("--add b --replace-ca switch --replace-token --command x -- x")
			if err == nil && (name == sharedFile || content == "" && !strings.HasPrefix(name, nodesDir) && name != "secrets/token") {
				t.Errorf("%q in %s was accepted", content, name)
			}
		}
	}
}

func TestTrustingARetiredCAAgainNeedsConfirmation(t *testing.T) {
	w := newWorkstation(t)
	for _, flags := range []string{"--nodes a --backup none", "--replace-ca start", "--replace-ca switch", "--replace-ca finish"} {
		w.must(w.run(flags))
	}
	trusted := w.text(bundle.CACert)
	if w.fails("--replace-ca switch", "trust the retired CA again"); w.text(bundle.CACert) != trusted {
		t.Error("an unconfirmed run changed ca.crt")
	}
	if w.must(w.run("--replace-ca switch --yes")); !strings.Contains(w.output.String(), "trusted again") {
		t.Errorf("got:\n%s", w.output)
	}
}

func TestCommandWarnsOfSecretsAndNeverPrintsThem(t *testing.T) {
	w := newWorkstation(t)
	w.must(w.run("--nodes a --backup none"))
	for flags, warns := range map[string]bool{
		"a -- x --password=hunter2":        true,
		"b -- x --token hunter2":           true,
		"c -- x postgres://u:hunter2@db/x": true,
		"d --env KEY=hunter2 -- x /srv":    false,
	} {
		w.must(w.run("--command " + flags))
		if output := w.output.String(); strings.Contains(output, "looks like a secret") != warns || strings.Contains(output, "hunter2") {
			t.Errorf("%s: got:\n%s", flags, output)
		}
	}
	for _, value := range []string{"hunter2", "hunter2-a/b", "hunter2=", "hunter2=="} {
		if err := w.run("--command e --env " + value + " -- x"); err == nil || strings.Contains(err.Error()+fault.As(err).Hint, "hunter2") {
			t.Errorf("--env %s: got %v", value, err)
		}
	}
}

func TestPackagesAreAllowedInAnyRun(t *testing.T) {
	w := newWorkstation(t)
	if w.fails("--nodes a --backup none --packages npm:x@1.0.0", "cannot use --packages"); w.has(sharedFile) {
		t.Fatal("an invalid pattern created the cluster")
	}
	const first = "--nodes a --backup none --packages npm:@scope/*,pypi:time"
	for _, flags := range []string{first, first, "--packages pypi:time --packages npm:other", first} {
		w.must(w.run(flags))
	}
	if r := w.unpack("a").Upstreams.Commands[runnerName]; !slices.Equal(r.Packages, []string{"npm:@scope/*", "pypi:time", "npm:other"}) || !slices.Equal(r.Sandbox.Network, []string{"*"}) {
		t.Errorf("the runner is %+v", r)
	}
	w.fails("--packages=", "must have 1 to")
	w.fails("--command packages -- npx", "already exists")
}
