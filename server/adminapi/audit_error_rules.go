package adminapi

import (
	"reflect"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// WithErrorText returns rules that also record the error messages of a server, and change nothing else. The
// first matching rule applies, so each rule that covers the server is preceded by a copy for that server.
func WithErrorText(rules []AuditRule, alias string) (list []AuditRule) {
	server := record.Pattern{What: record.PatternServer, Name: alias}
	covered := false // an earlier rule matches every call to the server
	for i, r := range append(slices.Clone(rules), AuditRule{}) {
		narrow := r
		narrow.On, narrow.Errors = within(r.On, server), record.ErrorsText
		exists := slices.ContainsFunc(list, func(other AuditRule) bool { return reflect.DeepEqual(other, narrow) })
		if !covered && !exists && r.Errors == "" && len(narrow.On) > 0 {
			list = append(list, narrow)
		}
		if covered = covered || len(r.Subjects) == 0 && slices.Contains(narrow.On, server.String()); i < len(rules) {
			list = append(list, r)
		}
	}
	return list
}

// within returns the parts of a rule's resources that belong to server.
func within(resources []string, server record.Pattern) (parts []string) {
	if len(resources) == 0 {
		return []string{server.String()}
	}
	for _, text := range resources {
		switch p, err := record.ParseResource(text); {
		case err != nil:
		case server.Within(p):
			return []string{server.String()}
		case p.Server != "" && p.MatchServer(server.Name):
			p.Server = server.Name
			parts = append(parts, p.String())
		}
	}
	return parts
}
