package users

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
)

// maxRecords limits the provisioned users that one search reads for each issuer. Records without an
// externalId are not matches.
const maxRecords = 200

const byExternalID = "externalId" // a value of scim.groups

// Sources describes the issuers of people and groups.
type Sources struct {
	Issuers    map[string]string // as in Config
	SCIMGroups map[string]string // the setting scim.groups of each issuer that uses SCIM, by ID
}

// provisioned lists the users whose externalId is query, or whose display name or userName starts with it.
func (src Sources) provisioned(view *fsm.View, query string) iter.Seq2[record.Principal, error] {
	return func(yield func(record.Principal, error) bool) {
		for _, issuer := range slices.Sorted(maps.Keys(src.SCIMGroups)) {
			u, err := view.DirectoryUser(0, record.Principal{Issuer: issuer, Subject: query})
			if (err != nil || u.Subject != "" && u.State.Listed()) && !yield(u.Principal(), err) {
				return
			}
			read := 0
			for u, err := range view.SearchDirectoryUsers(0, issuer, query) {
				if (err != nil || u.Subject != "") && !yield(u.Principal(), err) {
					return
				}
				if read++; read == maxRecords {
					break
				}
			}
		}
	}
}

// directoryGroups calls add for the groups that can match query: those with that externalId, the first
// whose displayName starts with it, and the first passStep of all. It reports whether it omitted any group.
func (src Sources) directoryGroups(view *fsm.View, query string, add func(g record.Subject, displayName string)) (more bool, err error) {
	for issuer, attribute := range src.SCIMGroups {
		if attribute == "" {
			continue
		}
		for _, list := range []iter.Seq2[record.DirectoryGroup, error]{
			view.DirectoryGroupsByExternalID(0, issuer, query), view.DirectoryGroups(0, issuer, query, 0), view.DirectoryGroups(0, issuer, "", 0),
		} {
			read := 0
			for g, err := range list {
				if err != nil {
					return more, err
				} else if read++; read > passStep {
					more = true
					break
				}
				name := g.DisplayName
				if attribute == byExternalID {
					name = g.ExternalID
				}
				if name != "" {
					add(record.Subject{Kind: record.SubjectGroup, Issuer: issuer, Name: name}, g.DisplayName)
				}
			}
			if query == "" && read > 0 { // the lists are equal
				break
			}
		}
	}
	return more, nil
}

// claimedGroups returns the groups in the latest token of a user that rules match.
func (src Sources) claimedGroups(view *fsm.View, p record.Principal) ([]string, error) {
	seen, err := view.Presence(0, p)
	var listed record.DirectoryUser
	if err == nil && len(seen.Groups) > 0 && src.SCIMGroups[p.Issuer] != "" {
		listed, err = view.DirectoryUser(0, p)
	}
	return slices.DeleteFunc(seen.Groups, func(name string) bool {
		// The directory replaces all groups except those of the form CLAIM=VALUE.
		return strings.HasPrefix(name, "mcpraft:") || listed.State != record.DirectoryAbsent && !strings.Contains(name, "=")
	}), err
}

// GroupLabel returns "Finance (group:corp#7c1e)" for a group that rules name by its externalId, and
// otherwise "". A rule applies to all groups that have the externalId, so the label names several.
func (src Sources) GroupLabel(view *fsm.View, group record.Subject) string {
	if src.SCIMGroups[group.Issuer] != byExternalID {
		return ""
	}
	var names []string
	for g, err := range view.DirectoryGroupsByExternalID(0, group.Issuer, group.Name) {
		if err != nil {
			return ""
		} else if len(names) == 3 {
			names = append(names, "...")
			break
		}
		names = append(names, brackets.Replace(g.DisplayName))
	}
	if names == nil {
		return ""
	}
	group.Issuer = issuerName(group.Issuer, src.Issuers)
	return safetext.Escape(strings.Join(names, ", ") + " (" + group.String() + ")")
}

// labelOf returns the Label of a user, or else "Alice Example (alice@example.org, corp#00u8f3)" with the
// names from SCIM. A userName is not a verified address, so it has no angle brackets.
func labelOf(view *fsm.View, p record.Principal, issuers map[string]string) (string, error) {
	u, err := view.UserOrNew(0, p)
	if label := Label(&u, issuers); label != "" || err != nil {
		return label, err
	}
	listed, err := view.DirectoryUser(0, p)
	names := &listed.Names
	if names.UserName == "" {
		return "", err
	}
	p.Issuer = issuerName(p.Issuer, issuers)
	return safetext.Escape(brackets.Replace(cmp.Or(names.Display(), names.UserName)+" ("+names.UserName) + ", " + p.String() + ")"), nil
}
