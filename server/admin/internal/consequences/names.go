package consequences

import (
	"fmt"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/identity/users"
)

// userItem returns the item for a user. shared names the item if it belongs to no user.
func (c *comparison) userItem(user record.Principal, shared string) adminapi.AffectedItem {
	if user == (record.Principal{}) {
		return adminapi.AffectedItem{Name: shared}
	}
	return adminapi.AffectedItem{Name: c.userName(user), User: new(adminapi.Principal(user))}
}

// userName returns the name of a user if the caller is allowed to read it, and otherwise the user's ID.
func (c *comparison) userName(user record.Principal) string {
	if user.Issuer == record.TokenIssuer {
		return lookup.TokenPrefix + user.Subject
	}
	if c.Call.CheckReadsUsers() == nil {
		names := users.Names(c.Base, c.Names.Issuers, map[record.Principal]bool{user: true}, nil)
		if name := names[record.UserOf(user).String()]; name != "" {
			return name
		}
	}
	resolver := lookup.Resolver{Names: c.Names}
	return resolver.ShortID(user)
}

// subjectName returns the subject of a rule as commands accept it. The word before it keeps a client from
// capitalizing the subject at the start of a sentence.
func (c *comparison) subjectName(subject string) string {
	resolver := lookup.Resolver{Names: c.Names}
	return "subject " + resolver.Short(subject)
}

func formatSize(bytes int64) string {
	const unit = 1024
	if bytes < unit {
		return fmt.Sprintf("%d B", bytes)
	}
	value := float64(bytes) / unit
	prefixes := "KMGT"
	for value >= unit && len(prefixes) > 1 {
		value /= unit
		prefixes = prefixes[1:]
	}
	return fmt.Sprintf("%.1f %ciB", value, prefixes[0])
}
