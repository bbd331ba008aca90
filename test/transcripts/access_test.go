package transcripts

import (
	"slices"
	"strings"
	"time"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// badge is what the token of a client says beside who it is.
type badge struct {
	issued         record.LogTime
	groups, scopes []string
	roles          []record.HeldRole // of an API token
}

// identify returns the caller of a token. A token is the name of its holder.
func (s *stage) identify(token string) exchange.Caller {
	s.mu.Lock()
	defer s.mu.Unlock()
	b := s.badges[token]
	c := exchange.Caller{Principal: person(token), Method: "jwt", Groups: b.groups, Scopes: b.scopes, Roles: b.roles}
	if b.issued != 0 {
		c.Identity = &record.Identity{Issued: b.issued}
	}
	if b.roles != nil {
		c.Method = "token"
	}
	return c.Identified()
}

// subjectOf is somebody, a group or everybody, as the sentences of access call them.
func subjectOf(who string) string {
	if who == "everybody" {
		return string(record.SubjectAnyone)
	}
	if group, ok := strings.CutPrefix(who, "group "); ok {
		return record.Subject{Kind: record.SubjectGroup, Issuer: issuer, Name: group}.String()
	}
	return record.UserOf(person(who)).String()
}

// list reads what stands between commas.
func list(text string) []string {
	if text == "" {
		return nil
	}
	return strings.Split(text, ", ")
}

const whom = `(everybody|group \S+|\S+)`

// aboutAccess are the sentences by which rights are given and taken.
var aboutAccess = []sentence{
	form(`access is (open|observed|enforced)(, and refusals say so)?`, func(s *stage, part []string) error {
		mode := slices.Index([]string{"open", "observed", "enforced"}, part[1])
		return s.rule(&fsm.ChangeAccess{Settings: &record.AccessSettings{Mode: record.AccessMode(mode), Disclose: part[2] != ""}})
	}),
	form(whom+` has the role (\S+)(?: on (.*?))?(?: with the scopes? (.*))?`, func(s *stage, part []string) error {
		return s.rule(&fsm.ChangeAccess{PutGrants: []record.Grant{{Subject: subjectOf(part[1]), Role: part[2], On: list(part[3]), Scopes: list(part[4])}}})
	}),
	form(whom+` has the role (\S+) no more`, func(s *stage, part []string) error {
		return s.rule(&fsm.ChangeAccess{RemoveGrants: []fsm.GrantID{{Subject: subjectOf(part[1]), Role: part[2]}}})
	}),
	form(`the role (\S+) is (.*?) on (.*?)(?: when (.*))?`, func(s *stage, part []string) error {
		return s.rule(&fsm.ChangeAccess{PutRoles: []record.Role{{Name: part[1], Permissions: list(part[2]), Resources: list(part[3]), When: part[4]}}})
	}),
	form(`(\S+) is blocked`, func(s *stage, part []string) error {
		return s.rule(&fsm.ChangeAccess{PutBlocks: []record.Block{{Subject: subjectOf(part[1])}}})
	}),
	form(`(\S+) is blocked no more`, func(s *stage, part []string) error {
		return s.rule(&fsm.ChangeAccess{RemoveBlocks: []string{subjectOf(part[1])}})
	}),
	form(`the token of (\S+) has (groups|scopes|roles) (.*)`, func(s *stage, part []string) error {
		s.mu.Lock()
		defer s.mu.Unlock()
		b := s.badges[part[1]]
		switch part[2] {
		case "groups":
			b.groups, b.issued = list(part[3]), record.LogTimeAt(time.Now())
		case "scopes":
			b.scopes = list(part[3])
		default:
			b.roles = nil
			for _, text := range list(part[3]) {
				role, on, _ := strings.Cut(text, "@")
				b.roles = append(b.roles, record.HeldRole{Role: role, On: strings.Fields(on)})
			}
		}
		s.badges[part[1]] = b
		return nil
	}),
}

// rule changes the rules of access.
func (s *stage) rule(c *fsm.ChangeAccess) error {
	view, err := s.cluster.View()
	if err != nil {
		return err
	}
	defer view.Close()
	now, err := view.Access(0)
	c.IfRevision = now.Revision
	if err == nil {
		err = s.order(c)
	}
	return err
}
