package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/mcpraft/mcpraft/cmd/mcpraft/mcprafttest"
	"github.com/mcpraft/mcpraft/test/internal/clustertest"
	"github.com/mcpraft/mcpraft/test/internal/procs"
)

const laptopJournal = "mcpraft/laptop/journal.json"

// editEntries changes the entries in Cursor's file, and returns them.
func editEntries(l procs.Laptop, edit func(map[string]map[string]any)) map[string]map[string]any {
	var file map[string]map[string]map[string]any
	if err := json.Unmarshal([]byte(l.Read(cursorFile)), &file); err != nil {
		l.T.Fatal(err)
	}
	if edit != nil {
		edit(file["mcpServers"])
		text, _ := json.Marshal(file)
		l.Write(cursorFile, string(text))
	}
	return file["mcpServers"]
}

func TestCopiedAndRenamedEntriesGetUpstreamsAndAreRestored(t *testing.T) {
	l, _ := laptopWithServer(t)
	url := hostedServer(t, nil) + "/mcp"
	editEntries(l, func(e map[string]map[string]any) { e["crm"] = map[string]any{"url": url} })
	l.Run(0, "setup --yes", "crm crm moved")
	editEntries(l, func(e map[string]map[string]any) {
		e["notes"], e["crm-eu"], e["sales"] = e["files"], e["crm"], e["crm"]
		delete(e, "crm")
	})
	l.Run(0, "doctor", "setup has not checked the entry notes of Cursor, whose calls count as files")
	l.Run(0, "setup", "notes notes adopted", "crm-eu crm-eu adopted", "sales sales adopted", "guardrails for files do not apply")
	l.Lacks(l.Run(0, "doctor")+l.Run(0, "setup"), "adopted")

	editEntries(l, func(e map[string]map[string]any) { e["late"], e["sales"]["timeout"] = e["notes"], 5 })
	l.Run(0, "setup --undo")
	self, _ := os.Executable()
	stdio := fmt.Sprintf("map[args:[%s] command:%s env:map[KEY:of-the-entry]]", sandboxServerArg, self)
	want := fmt.Sprintf("map[crm-eu:map[url:%s] files:%s late:%[2]s notes:%[2]s sales:map[timeout:5 url:%[1]s]]", url, stdio)
	if got := fmt.Sprint(editEntries(l, nil)); got != want {
		t.Errorf("the entries are\n%s\nwant\n%s", got, want)
	}
}

func TestTheEntriesSurviveTheJournalAndTheBinary(t *testing.T) {
	l, _ := laptopWithServer(t)
	url := hostedServer(t, nil)
	editEntries(l, func(e map[string]map[string]any) {
		e["open"], e["shared"] = map[string]any{"url": url + "/mcp"}, map[string]any{"command": "/bin/sh", "args": []string{"-c", `exec "$0" "$1"`, os.Args[0], sandboxServerArg}}
		e["keyed"] = map[string]any{"url": url + "/a/mcp", "headers": map[string]string{"Authorization": "Bearer key"}}
	})
	l.Run(0, "setup --yes --share shared")
	moved := fmt.Sprint(editEntries(l, nil))
	if err := os.Remove(filepath.Join(l.Home, laptopJournal)); err != nil {
		t.Fatal(err)
	}
	l.Write(cursorFile, strings.ReplaceAll(l.Read(cursorFile), procs.Binary, "/missing/gateway"))
	l.Run(8, "doctor", "/missing/gateway is missing", "mcpraft setup")
	l.Run(0, "status", "/missing/gateway is missing")
	if l.Run(0, "setup --yes", "files files adopted", "shared shared adopted"); fmt.Sprint(editEntries(l, nil)) != moved {
		t.Errorf("the file is\n%s\nwant\n%s", l.Read(cursorFile), moved)
	}
	l.Run(8, "setup --undo", "open open restored", "keyed keyed failed", "lacks its original entry", "The node remains")
	editEntries(l, func(e map[string]map[string]any) { delete(e, "keyed") })
	l.Run(0, "setup --undo")
	l.Lacks(l.Read(cursorFile), "laptop-cursor")
}

func TestTheEntriesOfAProjectAreMoved(t *testing.T) {
	l := procs.Laptop{T: t, Home: t.TempDir()}
	l.Write("shop/server.sh", fmt.Sprintf("exec %q %s", os.Args[0], sandboxServerArg))
	original := fmt.Sprintf(`{
  "projects": {
    "%s/shop": {
      "mcpServers": {
        "files": {"type": "stdio", "command": "/bin/sh", "args": ["server.sh"], "env": {}},
        "crm": {"type": "http", "url": "%s/mcp"}
      }
    }
  }
}`, l.Home, hostedServer(t, nil))
	l.Write(".claude.json", original)
	l.SetUp("press Ctrl-C").Says("6 tools; runs in the client", "2 tools")
	if moved := l.Read(".claude.json"); strings.Count(moved, "laptop-claude-code") != 2 || strings.Count(moved, "mcpServers") != 1 {
		t.Errorf("the file is\n%s", moved)
	}
	l.Run(0, "setup", "files already moved")
	if l.Run(0, "setup --undo"); l.Read(".claude.json") != original {
		t.Errorf("the file is\n%s\nwant\n%s", l.Read(".claude.json"), original)
	}
}

func TestSetupLeavesWhatItDoesNotUnderstandAndRemembersChoices(t *testing.T) {
	l, _ := laptopWithServer(t)
	var key atomic.Value
	open := hostedServer(t, func(_ http.ResponseWriter, r *http.Request) bool {
		key.Store(r.Header.Get("Authorization"))
		return true
	})
	protected := hostedServer(t, func(w http.ResponseWriter, r *http.Request) bool {
		found := r.URL.Path == "/.well-known/oauth-protected-resource/mcp"
		if found {
			fmt.Fprint(w, `{"resource": "x"}`)
		}
		return !found
	})
	l.Write("key", "first")
	l.Write("opencode/opencode.json", `{"mcp": {"keyed": {"type": "remote", "url": "`+open+`/mcp", "headers": {"Authorization": "Bearer {file:~/key}"}}}}`)
	editEntries(l, func(e map[string]map[string]any) {
		e["odd"] = map[string]any{"url": open + "/odd/mcp", "timeout": 5, "pinCertificate": true}
		e["mail"] = map[string]any{"url": protected + "/mcp", "headers": map[string]string{"X-MCP-Readonly": "true"}}
	})
	l.Run(0, "setup --yes", "odd - left", "effect of pinCertificate;", "mail - left", "OAuth metadata", "keyed - left", "uses a variable", "mcpraft setup cursor --move odd")
	l.Run(3, "setup --move nothing")
	l.Run(0, "setup --yes --move odd --move keyed", "odd odd moved", "keyed keyed moved")

	l.Write("key", "second")
	l.Run(0, "setup", "stored the new values")
	if l.Run(0, "upstreams refresh keyed"); key.Load() != "Bearer second" {
		t.Errorf("the server receives %q", key.Load())
	}

	l.Run(0, "setup cursor --undo")
	original := editEntries(l, nil)
	l.Run(0, "setup --yes", "odd odd moved", "files files moved")
	editEntries(l, func(e map[string]map[string]any) { e["files"] = original["files"] })
	l.Run(0, "setup --leave odd", "odd odd restored", "files - left")
	l.Run(0, "setup --yes", "odd - left", "files - left", "you chose to leave it")
	l.Run(0, "setup --yes --move files", "files files moved", "odd - left")
}

func TestOnlyTheOwnerConfirmsACallOnALaptop(t *testing.T) {
	l, _ := laptopWithServer(t)
	admin := mcprafttest.FindAPIToken(l.Run(0, "token create second --admin"))
	l.Run(0, "guardrails put mine --on files__getenv --action approve --by self")
	w := openWindow(l, "2025-11-25")
	held := w.call("getenv", "KEY")
	id := regexp.MustCompile(`/console/#/approvals/(a-\d+)`).FindStringSubmatch(held)
	if id == nil {
		t.Fatalf("the call returned %s", held)
	}
	l.Run(4, "approvals allow "+id[1]+" --context laptop-cursor", "MCP only")
	l.Run(4, "approvals allow "+id[1]+" --token "+admin, "only the requester")
	w.want("getenv", "KEY", "Not executed")
	l.Run(0, "approvals allow "+id[1])
	l.Run(0, "approvals show "+id[1], "confirmed by the laptop's owner")
	w.want("getenv", "KEY", "of-the-entry")
}

func TestAClusterAdministratorCannotConfirmACall(t *testing.T) {
	l, node := laptopWithServer(t)
	l.Run(0, "setup --share files --yes")
	l.Run(0, "guardrails put mine --on files__getenv --action approve --by self")
	node.Stop()
	procs.Start(t, "node", l.Home, "server", "--config", l.Home+"/mcpraft/laptop/mcpraft.yaml", "--set", "node.laptop=false")
	id := regexp.MustCompile(`a-\d+`).FindString(openWindow(l, "2025-11-25").call("getenv", "KEY"))
	l.Run(4, "approvals allow "+id, "only the requester")
}

func TestTheOwnerSeesTheToolsOfAMovedServer(t *testing.T) {
	l, node := laptopWithServer(t)
	node.Stop()
	l.SetUp("press Ctrl-C")
	l.Run(0, "tools ls", "files__getenv", "last list that the node saw")
	l.Run(0, "tools hide files__write")
	l.Lacks(l.Run(0, "tools ls files", "files__read"), "files__write")
	l.Run(0, "tools ls --all", "files__write")
	l.Run(0, "upstreams show files", sandboxServerArg, "tools: 5;")
}

func TestAnEntryStartsTheStoppedService(t *testing.T) {
	l, node := laptopWithServer(t)
	node.Stop()
	l.Write("mcpraft/laptop/mcpraft-laptop.service", "")
	l.Write("Library/LaunchAgents/mcpraft-laptop.plist", "")
	for _, manager := range []string{"systemctl", "launchctl"} {
		if err := os.WriteFile(filepath.Join(l.Home, manager), []byte("#!/bin/sh\necho \"$@\" >>\"$HOME/requests\"\n"), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	l.Write("requests", "")
	var log clustertest.Output
	entry := entryCommand(l)
	entry.Env, entry.Stderr = append(entry.Env, "PATH="+l.Home), &log
	input, _ := entry.StdinPipe()
	if err := entry.Start(); err != nil {
		t.Fatal(err)
	}
	clustertest.Eventually(t, "the entry names the next step", func() bool { return strings.Contains(log.String(), "run: mcpraft setup") })
	input.Close()
	_ = entry.Wait()
	if got := l.Read("requests"); strings.Count(got, "start") != 1 {
		t.Errorf("the service manager has received %q", got)
	}
}

func TestSetupSelectsItsContextInPlaceOfAStoppedDev(t *testing.T) {
	l := procs.Laptop{T: t, Home: t.TempDir()}
	l.Write("mcpraft/contexts.yaml", "current: dev\ncontexts:\n  dev: {addresses: ['127.0.0.1:1'], command_file: "+l.Home+"/commands.yaml}\n")
	l.SetUp("press Ctrl-C").Says("selected context laptop")
	l.Run(0, "status", "laptop")
}

func TestARenamedEntryRetainsItsRestrictions(t *testing.T) {
	l, _ := laptopWithServer(t)
	url := hostedServer(t, nil) + "/mcp"
	editEntries(l, func(e map[string]map[string]any) { e["crm"] = map[string]any{"url": url} })
	l.Run(0, "setup --yes")
	l.Run(0, "tools hide crm__wipe")
	l.Run(0, "guardrails put mine --on files__getenv --action approve --by self")
	editEntries(l, func(e map[string]map[string]any) {
		e["notes"], e["sales"] = e["files"], e["crm"]
		delete(e, "crm")
	})
	l.Lacks(l.Run(0, "setup", "still count as crm", "hides tool/crm/wipe", "still count as files", "guardrail mine"), "adopted")
	l.Run(0, "setup --move sales", "sales sales adopted", "still count as files")
}

func TestLeavingAMergedServerNamesItsRules(t *testing.T) {
	l := procs.Laptop{T: t, Home: t.TempDir()}
	l.SetUp("press Ctrl-C")
	l.Write(".claude.json", fmt.Sprintf(`{"mcpServers": {"crm": {"type": "http", "url": "%s/mcp"}}}`, hostedServer(t, nil)))
	l.Run(0, "setup --yes --merge")
	l.Run(8, "setup --leave mcpraft", "the merged servers need it")
	l.Write(".claude/settings.json", `{"permissions": {"deny": ["mcp__crm__wipe"]}}`)
	l.Run(0, "setup --leave crm", "crm crm restored", "tools hide crm__wipe")
}

func TestMergingAfterAnUndoWidensNothingSilently(t *testing.T) {
	l := procs.Laptop{T: t, Home: t.TempDir()}
	l.SetUp("press Ctrl-C")
	entry := func() string { return fmt.Sprintf(`{"type": "http", "url": "%s/mcp"}`, hostedServer(t, nil)) }
	l.Write(".claude.json", fmt.Sprintf(`{"mcpServers": {"crm": %s, "wiki": %s}, "projects": {%q: {"mcpServers": {"prod": %s}}}}`, entry(), entry(), l.Home, entry()))
	l.Write(".claude/settings.json", `{"permissions": {"deny": ["mcp__crm__wipe"]}}`)
	l.Run(0, "setup --yes --move crm")
	l.Run(0, "setup claude-code --undo")
	l.Run(0, "setup --yes --merge", "crm - left", "mcpraft upstreams rm prod")
	l.Run(0, "upstreams rm prod --yes")
	l.Lacks(l.Run(0, "setup"), "upstreams rm")
}

func TestMergingAfterAnUndoNamesNumberedUpstreams(t *testing.T) {
	l := procs.Laptop{T: t, Home: t.TempDir()}
	l.SetUp("press Ctrl-C")
	servers := func(name string) string {
		return fmt.Sprintf(`"mcpServers": {%q: {"type": "http", "url": "%s/mcp"}}`, name, hostedServer(t, nil))
	}
	l.Write(".claude.json", fmt.Sprintf(`{%s, "projects": {%q: {%s}, %q: {%s}}}`, servers("docs"), t.TempDir(), servers("db"), t.TempDir(), servers("db")))
	l.Write(".claude/settings.json", `{"permissions": {"deny": ["mcp__db__wipe"]}}`)
	l.Run(0, "setup --yes", "db-2")
	l.Run(0, "setup claude-code --undo")
	l.Run(0, "setup --yes --merge", "tools hide db-2__wipe", "upstreams rm db-2")
}

func TestTheVariablesOfAnEntryStayWithItsClient(t *testing.T) {
	l, _ := laptopWithServer(t)
	url := hostedServer(t, nil) + "/mcp"
	l.Write("key", "first")
	l.Write("opencode/opencode.json", `{"mcp": {"crm": {"type": "remote", "url": "`+url+`", "headers": {"Authorization": "Bearer {file:~/key}"}}}}`)
	editEntries(l, func(e map[string]map[string]any) {
		e["crm"] = map[string]any{"url": url, "headers": map[string]string{"Authorization": "Bearer first"}}
	})
	l.Run(0, "setup --yes --move crm")
	l.Write("key", "second")
	l.Run(8, "setup", "crm of cursor has the same upstream")
	l.Write("opencode/opencode.json", strings.Replace(l.Read("opencode/opencode.json"), `"crm":`, `"sales":`, 1))
	if l.Run(0, "setup --undo"); !strings.Contains(l.Read("opencode/opencode.json"), "{file:~/key}") {
		t.Errorf("the file is\n%s", l.Read("opencode/opencode.json"))
	}
}
