package admin

import (
	"testing"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
)

// runsAt returns the commands that give a user a process and a home at the upstream notes.
func runsAt(node, subject string) []fsm.Command {
	user := record.Principal{Issuer: "https://id.example.com", Subject: subject}
	claim := record.Claim{Name: record.ChildClaim("notes", "u1-"+record.OwnerOf(user)), Node: node, Process: record.ID{1}}
	home := record.Files{ID: record.FilesID{Alias: "notes", User: user}, Node: node, Home: true}
	return []fsm.Command{&fsm.AcquireClaim{Claim: claim}, &fsm.BindFiles{Files: home}}
}

func TestEveryCommandOnAUserNamesTheProcessesAndHomes(t *testing.T) {
	notes := record.Upstream{Alias: "notes", Transport: record.TransportStdio, Command: "notes", SessionMode: record.ModePerPrincipal, Files: record.FilesKeep}
	commands := []fsm.Command{&fsm.PutUpstream{Upstream: notes}}
	commands = append(commands, runsAt("n7", "u3")...)
	commands = append(commands, runsAt("n8", "u1")...)
	expect := usersFixture(t, commands...)
	expect("POST /v1/sessions\n\n"+`{"id":"SESSION-ONE","user":{"issuer":"https://id.example.com","subject":"u3"}}`, "201")

	const (
		process = `"processes":[{"upstream":"notes","node":"n7"}]`
		home    = `"homes":[{"upstream":"notes","node":"n7","discard":"mcpraft upstreams files --user 'corp#u3' --discard"}]`
	)
	expect("GET /v1/users/profile?user=bob", process, home, `"resources":[{"name":"MCP sessions","count":1}]`)
	expect("POST /v1/audit/erase\n\n"+`{"user":"bob@example.org","dry_run":true}`, "has files at notes")
	expect("POST /v1/audit/erase\n\n"+`{"user":"bob@example.org"}`, "has files at notes", "mcpraft upstreams files --user 'corp#u3' --discard")
	expect("GET /v1/users/profile?user=bob", "Bob Ünal")
	expect("POST /v1/users/offboard\n\n"+`{"user":"bob@example.org"}`, process, home, `"sessions":1`)
	expect("GET /v1/users/profile?user=bob", home, "!MCP sessions")
	expect("POST /v1/upstreams/notes/files\n\n"+`{"user":"corp#u3","discard":true}`, `"count":1`)
	expect("POST /v1/audit/erase\n\n"+`{"user":"bob@example.org"}`, `"changes"`, "!has files")
}

func TestErasureFailsForAnUnusedCopyOfAHome(t *testing.T) {
	former := record.Upstream{Alias: "former", Transport: record.TransportStdio, Command: "notes", Files: record.FilesDiscard}
	member := record.Member{Node: "n7", Disk: record.ID{7}, Process: record.ID{7}, PeerAddr: "n7:1", Supports: fsm.MaxVersion}
	expect := usersFixture(t, &fsm.PutMember{Member: member}, &fsm.PutUpstream{Upstream: former})
	expect("POST /v1/audit/erase\n\n"+`{"user":"bob@example.org"}`, "has files at former", "--user 'corp#u3' --discard")
	expect("POST /v1/audit/erase\n\n"+`{"user":"user:corp#u1"}`, `"changes"`)
}
