package scripttest

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/observability/auditstore"
)

// auditOf writes the chain of n1 below dir, with a copy at n2, and gives what the cluster would note of it.
func auditOf(t *testing.T, dir string) record.AuditHead {
	t.Helper()
	chain := auditstore.Chain{Cluster: record.ID{0xcc}, Name: "n1"}
	own, err := auditstore.Plain.Open(filepath.Join(dir, "n1", "audit", "n1"), chain)
	if err != nil {
		t.Fatal(err)
	}
	copied, err := auditstore.Plain.Open(filepath.Join(dir, "n2", "audit", "n1"), chain)
	if err != nil {
		t.Fatal(err)
	}
	for range 3 {
		if err := own.Append(&auditstore.Row{User: "user:https://idp.example#alice", Action: "tools.call"}, &auditstore.Row{User: "user:https://idp.example#bob"}); err != nil {
			t.Fatal(err)
		}
		blocks, err := own.Seal()
		if err != nil {
			t.Fatal(err)
		}
		for _, b := range blocks {
			if err := copied.Put(b); err != nil {
				t.Fatal(err)
			}
		}
	}
	if _, err := own.Erase(func(r *auditstore.Row) bool { return strings.HasSuffix(r.User, "bob") }); err != nil {
		t.Fatal(err)
	}
	head := own.Head()
	return record.AuditHead{Chain: "n1", Block: head.Number, Hash: head.Hash, Row: head.Last()}
}

// What differs is how wide columns are, by the name of the folder, and how well rows are compressed.
var (
	columns = regexp.MustCompile(`  +`)
	bytesAt = regexp.MustCompile(`byte \d+: the next \d+ bytes`)
)

// Files alone tell what was altered, what is missing and what was erased, by exit code and in words.
func TestAuditVerifyReadsFilesAlone(t *testing.T) {
	s := newScript(t)
	home := s.env["HOME"]
	head := auditOf(t, filepath.Join(home, "whole"))
	gone := head
	gone.Chain = "n3"
	sink := func(name string, heads ...record.AuditHead) {
		line := adminapi.AuditHeads{ID: "heads-n1-2026-12-21T17"}
		for _, h := range heads {
			line.Heads = append(line.Heads, adminapi.AuditHeadOf(record.ID{0xcc}, &h))
		}
		text, err := json.Marshal(line)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(home, name), []byte(`{"id":"n1-1","user":"x"}`+"\n"+string(text)+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	auditOf(t, filepath.Join(home, "altered"))
	path := filepath.Join(home, "altered", "n1", "audit", "n1", "0000000000000001.audit")
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	data[len(data)/2]++
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	sink("heads.jsonl", head)
	sink("more.jsonl", head, gone)
	for _, step := range []struct{ line, want string }{
		{"mcpraft audit verify $HOME/whole --anchors $HOME/heads.jsonl", `CHAIN  LOCATION  TYPE  EVENTS  ERASED  RESULT
n1  $HOME/whole/n1/audit/n1  original  1 to 6  3  no problems
n1  $HOME/whole/n2/audit/n1  copy  1 to 6  0  no problems
`},
		{"mcpraft audit verify $HOME/whole/n1 --anchors $HOME/more.jsonl", `CHAIN  LOCATION  TYPE  EVENTS  ERASED  RESULT
n1  $HOME/whole/n1/audit/n1  original  1 to 6  3  no problems
missing: chain n3: blocks 1 to 3 are missing from all copies
exit 1
`},
		{"mcpraft audit verify $HOME/altered", `CHAIN  LOCATION  TYPE  EVENTS  ERASED  RESULT
n1  $HOME/altered/n1/audit/n1  original  1 to 6  2  1 failed
n1  $HOME/altered/n2/audit/n1  copy  1 to 6  0  no problems
$HOME/altered/n1/audit/n1/0000000000000001.audit: at block 2, byte N: the next N bytes are not a valid block
exit 1
`},
		{"mcpraft audit verify $HOME/nowhere", `! error: cannot read the audit log: lstat $HOME/nowhere: no such file or directory
exit 3
`},
		{"mcpraft audit verify --anchors $HOME/heads.jsonl", `! error: mcpraft audit verify: --anchors requires at least one DIR to verify
! hint: for flags and examples, run: mcpraft audit verify --help
exit 2
`},
	} {
		var out strings.Builder
		s.run(t, &out, s.expand(step.line))
		if got := bytesAt.ReplaceAllString(columns.ReplaceAllString(out.String(), "  "), "byte N: the next N bytes"); got != step.want {
			t.Errorf("%s\n%swant\n%s", step.line, got, step.want)
		}
	}
}
