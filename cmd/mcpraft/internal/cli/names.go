package cli

import (
	"maps"
	"strings"
	"sync"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// maxNames limits the names that one command retains, such as audit tail.
const maxNames = 100_000

// A nameCache holds the names of the users and clients in the responses so far. Its zero value is empty.
type nameCache struct {
	mu    sync.Mutex
	names adminapi.Names
}

func (c *nameCache) add(names adminapi.Names) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.names == nil || len(c.names) > maxNames {
		c.names = make(adminapi.Names)
	}
	maps.Copy(c.names, names)
}

// name returns the name under a key of adminapi.Names, or "". Scripts that pass --quiet get no names.
func (p *Page) name(key string) string {
	if p.names == nil || p.layout != nil && p.layout.quiet {
		return ""
	}
	p.names.mu.Lock()
	defer p.names.mu.Unlock()
	return p.names.names[key]
}

// NotePage returns a Page for standard error, such as for a preview before a confirmation.
func (a *App) NotePage() *Page {
	return &Page{W: a.Stderr, Color: a.Color(a.Stderr), issuers: a.Issuers, names: &a.names}
}

// UserID formats a principal as commands accept it.
func (p *Page) UserID(user adminapi.Principal) string {
	if user.Issuer == record.TokenIssuer {
		return "token/" + user.Subject
	}
	return p.WithIssuerName(user.String())
}

// User returns the name of a principal, or its UserID.
func (p *Page) User(user adminapi.Principal) string { return p.UserOr(user, p.UserID(user)) }

// UserOr returns the name of a principal, or id if it has none.
func (p *Page) UserOr(user adminapi.Principal, id string) string {
	return FirstNonEmpty(p.name("user:"+user.String()), p.WithIssuerName(id))
}

// Actor returns the name for the text ISSUER#SUBJECT, or that text.
func (p *Page) Actor(id string) string { return FirstNonEmpty(p.name("user:"+id), id) }

// Subject returns the name of a user subject, and any other subject as commands accept it.
func (p *Page) Subject(text string) string {
	return FirstNonEmpty(p.name(text), p.WithIssuerName(text))
}

// Rule is like WithIssuerName for text that ends in a subject, and appends the name of a user.
func (p *Page) Rule(text string) string {
	_, id, _ := strings.Cut(text, "user:")
	return p.WithIssuerName(text) + Prefixed(", who is ", p.name("user:"+id))
}

// Client returns the name and ID of a client, or only its ID.
func (p *Page) Client(id string) string { return FirstNonEmpty(p.name("client:"+id), id) }
