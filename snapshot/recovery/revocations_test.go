package recovery

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/wal"
)

// change applies commands one by one, each at the current revision of what it replaces.
func (p *past) change(commands ...fsm.Command) {
	p.t.Helper()
	for _, c := range commands {
		before := p.m.Meta().Revision
		if err := inspect(p.m, func(v *fsm.View) error {
			switch c := c.(type) {
			case *fsm.ChangeAccess:
				all, _ := v.Access(0)
				c.IfRevision = all.Revision
			case *fsm.PutToken:
				old, _ := v.Token(0, c.Token.Name)
				c.IfRevision = old.Revision
			}
			return nil
		}); err != nil {
			p.t.Fatal(err)
		}
		if p.write(c); p.m.Meta().Revision == before {
			p.t.Fatalf("%+v was rejected", c)
		}
	}
}

// describeStep returns the command of a step, or the record that the step stores.
func describeStep(step UndoStep) string {
	if put, ok := step.Write.(*fsm.PutToken); ok {
		return fmt.Sprintf("create the token %s for %v", put.Token.Name, put.Token.Principal)
	}
	if step.Edit == nil {
		return strings.Join(step.Args, " ")
	}
	switch to := step.Edit.To.(type) {
	case *record.Token:
		return fmt.Sprintf("token %s: %v", to.Name, to.Roles)
	case *record.Role:
		return fmt.Sprintf("role %s: %v on %v when %q", to.Name, to.Permissions, to.Resources, to.When)
	case *record.Grant:
		return fmt.Sprintf("grant %s to %s on %v with %v", to.Role, to.Subject, to.On, to.Scopes)
	case *record.AccessSettings:
		return fmt.Sprintf("mode %v, staleness %d", to.Mode, to.MaxStaleness)
	}
	return fmt.Sprint(step.Edit.To)
}

func TestRevocationsAreNamedAndCarriedOverWithoutAddingAccess(t *testing.T) {
	const bob = "user:corp#bob"
	now := start.Add(time.Hour)
	token := func(secret byte, roles ...record.HeldRole) *fsm.PutToken {
		return &fsm.PutToken{Token: record.Token{Name: "ci", Hash: bytes.Repeat([]byte{secret}, record.TokenHashBytes), Principal: alice, Roles: roles}}
	}
	role := func(permissions, resources, when string) *fsm.ChangeAccess {
		return &fsm.ChangeAccess{PutRoles: []record.Role{{Name: "crm", Permissions: strings.Fields(permissions), Resources: strings.Fields(resources), When: when}}}
	}
	grant := func(g record.Grant) *fsm.ChangeAccess {
		g.Subject, g.Role = bob, "crm"
		return &fsm.ChangeAccess{PutGrants: []record.Grant{g}}
	}
	block := func(until record.LogTime) *fsm.ChangeAccess {
		return &fsm.ChangeAccess{PutBlocks: []record.Block{{Subject: bob, Reason: "stolen", Until: until}}}
	}
	revoke := []fsm.GrantID{{Subject: bob, Role: "crm"}}
	erase := func(user string) *fsm.EraseAudit {
		return &fsm.EraseAudit{Erasure: record.Erasure{Of: record.ErasureOf(user)}}
	}
	create := "create the token ci for " + alice.String()
	const putGrant = "grant crm to " + bob + " on [server/crm] with []"
	const putRole = `role crm: [tools.call prompts.get] on [server/crm server/wiki] when ""`
	type commands = []fsm.Command
	for name, c := range map[string]struct {
		later commands
		want  string
	}{
		"token revoked":   {commands{&fsm.RevokeToken{Name: "ci"}}, create},
		"token replaced":  {commands{&fsm.RevokeToken{Name: "ci"}, token(2)}, create},
		"token narrowed":  {commands{token(1, record.HeldRole{Role: "crm", On: []string{"server/crm"}})}, "token ci: [{user [] false}]"},
		"token widened":   {commands{token(1, record.HeldRole{Role: record.RoleAdmin})}, ""},
		"token swapped":   {commands{token(1, record.HeldRole{Role: record.RoleViewer})}, create},
		"block":           {commands{block(0)}, "auth unblock " + bob},
		"block that ends": {commands{block(now.Add(time.Hour - time.Second))}, "auth unblock " + bob},
		"block expired":   {commands{block(now.Add(-time.Minute))}, ""},
		"block lifted":    {commands{block(0), &fsm.ChangeAccess{RemoveBlocks: []string{bob}}}, ""},
		"grant revoked":   {commands{&fsm.ChangeAccess{RemoveGrants: revoke}}, putGrant},
		"grant narrowed": {
			commands{grant(record.Grant{On: []string{"tool/crm/read", "server/hr"}, Scopes: []string{"mfa"}})},
			putGrant,
		},
		"grant widened": {commands{grant(record.Grant{})}, ""},
		"role removed":  {commands{&fsm.ChangeAccess{RemoveGrants: revoke, RemoveRoles: []string{"crm"}}}, putRole + "; " + putRole + "; " + putGrant},
		"role narrowed": {
			commands{role("tools.call upstreams.put", "server/crm server/hr !tool/crm/delete", "args.n < 5")},
			putRole,
		},
		"role widened":    {commands{role("*", "*", "")}, ""},
		"mode":            {commands{&fsm.ChangeAccess{Settings: &record.AccessSettings{Mode: record.AccessEnforce}}}, "mode open, staleness 0"},
		"staleness":       {commands{&fsm.ChangeAccess{Settings: &record.AccessSettings{MaxStaleness: 30_000}}}, "mode open, staleness 0"},
		"erasure":         {commands{erase(record.UserOf(alice).String())}, "audit events of " + record.UserOf(alice).String()},
		"unknown erasure": {commands{erase("user:corp#eve")}, "audit events of a user (user:ISSUER#NAME with SHA-256 " + record.ErasureOf("user:corp#eve").String() + ")"},
		"erasure of a later user": {
			commands{&fsm.CreateSession{Session: record.Session{ID: "S", Principal: record.Principal{Issuer: "corp", Subject: "eve"}, State: record.Initializing}}, erase("user:corp#eve")},
			"audit events of user:corp#eve",
		},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPast(t, 1)
			p.change(&fsm.SetClusterVersion{Version: fsm.AuditSince}, token(1), role("tools.call prompts.get", "server/crm server/wiki", ""), grant(record.Grant{On: []string{"server/crm"}}))
			at := Point{timeline, p.index, p.now}
			p.change(c.later...)
			p.write(&fsm.ChangeAccess{IfRevision: 1, PutBlocks: []record.Block{{Subject: "user:corp#rejected"}}})
			p.cut()

			h, err := ReadHistory(t.Context(), p.backups)
			if err != nil {
				t.Fatal(err)
			}
			plan, err := h.Plan(t.Context(), Until{Index: at.Index})
			if err != nil {
				t.Fatal(err)
			}
			fs := vfs.NewMem()
			if _, err := plan.Run(t.Context(), target, now, ReplayOptions{FS: fs}); err != nil {
				t.Fatal(err)
			}
			later := h.ReadLater(t.Context(), at, fs, "scratch")
			if later.Empty() || len(later.Unknown) > 0 {
				t.Fatalf("ReadLater = %+v", later)
			}
			for _, want := range []string{c.want, ""} { // nothing is left once it is carried over
				var got []string
				if err := Finish(fs, target.Dir, func(view *fsm.View) (fsm.Recovery, error) {
					found, err := later.Revocations(view, now)
					for _, r := range found.List {
						if who, _, erased := strings.Cut(r.What, " were erased"); erased {
							got = append(got, who)
						}
						for _, step := range r.Undo {
							got = append(got, describeStep(step))
						}
					}
					return fsm.Recovery{Actor: alice, Now: now, Commands: found.Commands}, err
				}); err != nil {
					t.Fatal(err)
				}
				if text := strings.Join(got, "; "); text != want {
					t.Errorf("got  %s\nwant %s", text, want)
				}
			}
		})
	}
}

func TestLaterSaysWhatItCannotRead(t *testing.T) {
	p := newPast(t, 1)
	at := Point{timeline, p.index, p.now}
	p.write(p.register(1))
	p.cut()
	h, err := ReadHistory(t.Context(), p.backups)
	if err != nil {
		t.Fatal(err)
	}
	name := h.Chains[0].Runs[0][0].Name()
	data := slices.Clone(p.store.Bytes(name))
	data[len(data)/2] ^= 1
	p.store.Set(name, data)
	if later := h.ReadLater(t.Context(), at, vfs.NewMem(), "scratch"); len(later.Unknown) != 1 {
		t.Errorf("ReadLater = %+v", later)
	}
}

func TestLaterNamesANewerTimelineWithoutABackup(t *testing.T) {
	p := newPast(t, 1)
	at := Point{Timeline: timeline, Index: p.index, LogTime: p.now}
	h, err := ReadHistory(t.Context(), p.backups)
	if err != nil {
		t.Fatal(err)
	}
	h.Chains = append(h.Chains, wal.Chain{Timeline: h.Next(), Runs: []wal.Run{{{FirstTime: p.now + 1}}}})
	if later := h.ReadLater(t.Context(), at, vfs.NewMem(), "scratch"); !strings.Contains(strings.Join(later.Unknown, "\n"), "has no usable backup") {
		t.Errorf("ReadLater = %+v", later)
	}
}
