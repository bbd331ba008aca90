package users

import (
	"cmp"
	"strings"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
)

// brackets keeps a name from imitating the verified address that follows it.
var brackets = strings.NewReplacer("<", "‹", ">", "›")

// Label returns the one form in which people see a user, or "" if the user has no name:
//
//	Alice Example <alice@example.org>   the user owns that verified address
//	Alice Example (corp#00u8f3)         otherwise
//
// issuers is as in Config.
func Label(u *record.User, issuers map[string]string) string {
	name := brackets.Replace(cmp.Or(u.Identity.Name, u.Identity.Username))
	if u.OwnsEmail() {
		return strings.TrimSpace(name + " <" + u.Identity.Email + ">")
	}
	if name == "" {
		return ""
	}
	id := u.Principal
	id.Issuer = issuerName(id.Issuer, issuers)
	return name + " (" + safetext.Escape(id.String()) + ")"
}

// issuerName returns the configured name of an issuer, or else its ID.
func issuerName(id string, issuers map[string]string) string {
	for name, issuer := range issuers {
		if issuer == id {
			return name
		}
	}
	return id
}

// Names returns the labels of users under the keys user:ISSUER#SUBJECT, and the labels of those clients
// that the users have signed in under the keys client:ID. It omits what it cannot read.
func Names(view *fsm.View, issuers map[string]string, users map[record.Principal]bool, clients map[string]bool) map[string]string {
	names := make(map[string]string)
	for p := range users {
		if label, err := labelOf(view, p, issuers); err == nil && label != "" {
			names[record.UserOf(p).String()] = label
		}
		if len(clients) == 0 {
			continue
		}
		seen, _ := view.Presence(0, p)
		for _, c := range seen.Clients {
			if clients[c.ID] {
				names["client:"+c.ID] = safetext.Escape(c.Name + " (" + c.ID + ")")
			}
		}
	}
	return names
}
