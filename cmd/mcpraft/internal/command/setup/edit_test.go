package setup

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/internal/clientfile"
)

var documents = map[string]string{
	"cursor": `{
	// mine
	"mcpServers": {
		"a": {"command": "x", /* why */ "env": {"KEY": "secret"}, "autoApprove": ["read"]},
		"b": {"url": "https://b.example/mcp"}
	}
}
`,
	"codex": `model = "m"

[mcp_servers.a]
command = "x" # why
autoApprove = ["read"]

[mcp_servers.a.env]
KEY = "secret"

[mcp_servers.a.tools.write]
approval_mode = "prompt"

[mcp_servers.b]
url = "https://b.example/mcp"
`,
	"opencode": `{
  "mcp": {
    "a": {"type": "local", "command": ["x"], "environment": {"KEY": "secret"}, "autoApprove": ["read"]},
    "b": {"type": "remote", "url": "https://b.example/mcp"}
  }
}
`,
}

var gateway, renewed = clientfile.Entry{URL: "http://127.0.0.1:1/mcp"}, clientfile.Entry{URL: "http://127.0.0.1:2/mcp"}

// A fixture is a client's file, and the change that moves its entry "a".
type fixture struct {
	*testing.T
	j      *journal
	c      *change
	before string
}

func forEachFormat(t *testing.T, test func(fixture)) {
	for client, doc := range documents {
		for _, doc := range []string{doc, "\ufeff" + strings.ReplaceAll(doc, "\n", "\r\n")} {
			t.Run(client, func(t *testing.T) {
				dir := t.TempDir()
				j, err := readJournal(filepath.Join(dir, "laptop", "journal.json"))
				f := fixture{t, j, &change{Client: client, File: filepath.Join(dir, "file"), Name: "a"}, doc}
				f.must(err)
				original, err := f.c.client().Copy(nil, []byte(doc), "a")
				f.must(err)
				f.c.Original = string(original)
				f.write(doc)
				test(f)
			})
		}
	}
}

func (f fixture) must(err error) {
	if f.Helper(); err != nil {
		f.Fatal(err)
	}
}

func (f fixture) write(doc string) { f.must(os.WriteFile(f.c.File, []byte(doc), 0o600)) }

func (f fixture) read() string {
	text, err := os.ReadFile(f.c.File)
	f.must(err)
	return string(text)
}

// undo restores the entry from the saved journal, as a new process would, and checks the file.
func (f fixture) undo(want string, wantModified bool) {
	f.Helper()
	j, err := readJournal(f.j.path)
	f.must(err)
	modified, err := j.Changes[0].restore(false)
	if f.must(err); modified != wantModified || f.read() != want {
		f.Fatalf("modified is %v, and the file is\n%q, want\n%q", modified, f.read(), want)
	}
}

func TestUndoRestoresTheEntryAndRetainsOtherEdits(t *testing.T) {
	forEachFormat(t, func(f fixture) {
		f.must(f.j.replace(f.c, nil, &gateway))
		if doc := f.read(); strings.Contains(doc, "secret") || !strings.Contains(doc, "autoApprove") || strings.Contains(doc, "prompt") != (f.c.Client == "codex") {
			f.Fatalf("want only the client's own settings in:\n%s", doc)
		}
		edit := strings.NewReplacer("b.example", "c.example").Replace
		f.write(edit(f.read()))
		for range 2 {
			f.undo(edit(f.before), false)
		}
	})
}

func TestUndoRecognizesAnInterruptedRenewal(t *testing.T) {
	forEachFormat(t, func(f fixture) {
		f.must(f.j.replace(f.c, nil, &gateway))
		moved := f.read()
		_, _, err := f.j.update(f.c, renewed)
		f.must(err)
		for _, doc := range []string{f.read(), moved} {
			f.write(doc)
			f.undo(f.before, false)
		}
	})
}

func TestAModifiedEntryIsRenewedButNotRestored(t *testing.T) {
	forEachFormat(t, func(f fixture) {
		f.must(f.j.replace(f.c, nil, &gateway))
		f.write(strings.Replace(f.read(), "read", "list", 1))
		if _, changed, err := f.j.update(f.c, renewed); !changed {
			f.Fatalf("the entry was not renewed: %v", err)
		}
		f.undo(f.read(), true)
	})
}

var prefix = clientfile.Entry{Command: "/bin/mcpraft", Args: []string{"stdio", "--server", "a"}}

// wantEntry checks the command line and the variable KEY of the entry.
func (f fixture) wantEntry(line, key string) {
	f.Helper()
	e, _, err := f.c.client().Get([]byte(f.read()), "a")
	if f.must(err); strings.Join(commandLine(e), " ") != line || e.Env["KEY"] != key || !strings.Contains(f.read(), "autoApprove") {
		f.Fatalf("want %q and KEY=%s in:\n%s", line, key, f.read())
	}
}

func TestEditsToAServerInItsClientSurviveAnUpdateAndTheUndo(t *testing.T) {
	forEachFormat(t, func(f fixture) {
		f.c.Runs = runsInClient
		f.must(f.j.replace(f.c, nil, &prefix))
		f.wantEntry("/bin/mcpraft stdio --server a -- x", "secret")
		moved := f.read()
		f.undo(f.before, false)

		f.write(strings.NewReplacer("secret", "rotated", `"x"`, `"y"`).Replace(moved))
		_, _, err := f.j.update(f.c, clientfile.Entry{Command: "/opt/mcpraft", Args: prefix.Args})
		f.must(err)
		f.wantEntry("/opt/mcpraft stdio --server a -- y", "rotated")
		_, err = f.c.restore(false)
		f.must(err)
		f.wantEntry("y", "rotated")
	})
}

func TestUndoRecognizesAnInterruptedConversion(t *testing.T) {
	forEachFormat(t, func(f fixture) {
		converted := *f.c
		converted.Runs = runsInClient
		f.must(f.j.replace(f.c, nil, &prefix))
		shared := f.read()
		f.wantEntry("/bin/mcpraft stdio --server a", "")
		f.must(f.j.replace(&converted, f.c, &prefix))
		f.wantEntry("/bin/mcpraft stdio --server a -- x", "secret")
		for _, doc := range []string{f.read(), shared} {
			f.write(doc)
			f.undo(f.before, false)
		}
	})
}

func TestNoEntryChangesBeforeTheJournalHoldsIt(t *testing.T) {
	forEachFormat(t, func(f fixture) {
		edited := strings.Replace(f.before, "secret", "newer", 1)
		if f.write(edited); f.j.replace(f.c, nil, &gateway) == nil || f.read() != edited {
			f.Fatal("an entry that changed during the test was replaced")
		}
		f.must(os.MkdirAll(f.j.path, 0o700)) // saving fails
		if f.write(f.before); f.j.replace(f.c, nil, &gateway) == nil || f.read() != f.before {
			f.Fatal("the entry was replaced without a journal")
		}
	})
}

func TestOnlyWholeTOMLEntriesAreCopied(t *testing.T) {
	codex := (&change{Client: "codex"}).client()
	for _, doc := range []string{"[mcp_servers]\na = {command = 'x'}\n", "[mcp_servers.a]\ncommand = 'x'\n[other]\n[mcp_servers.a.env]\nK = 'v'\n"} {
		if part, err := codex.Copy(nil, []byte(doc), "a"); err == nil {
			t.Errorf("copied %q from %q", part, doc)
		}
	}
}

func TestUsesRelativePath(t *testing.T) {
	for arg, want := range map[string]bool{
		".": true, "../x": true, "--root=./x": true, "dist/index.js": true, "notes.db": true, ".env": true,
		"/srv/index.js": false, "@scope/server": false, "mcp/fetch": false, "https://a.example/api.json": false, "server@1.2.3": false,
	} {
		if got := usesRelativePath(clientfile.Entry{Command: "npx", Args: []string{arg}}); got != want {
			t.Errorf("%s: got %v", arg, got)
		}
	}
}
