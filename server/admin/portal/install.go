package portal

import (
	"cmp"
	"html/template"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/clientfile"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
	"github.com/mcpraft/mcpraft/server/upstreams/listings"
)

// An installation is the data of the Connect tab.
type installation struct {
	clientfile.Remote
	Clients   []clientSetup
	Selection *selectionForm // only for all servers
	Registry  string         // the URL of the registry
	Document  string         // the server.json of a server outside the gateway, which has no URL and no Clients
}

// A clientSetup adds a server to one client, through a link or a text to copy.
type clientSetup struct {
	Title, Help, Text string
	Link              template.URL
}

// fillConnect shows how to install the offer with the given ID, or all tools if id is empty.
func (v *visit) fillConnect(p *page, id string) error {
	chosen, offers, err := v.offers()
	if err != nil {
		return err
	}
	p.Title = "Connect a client"
	if id != "" {
		i := slices.IndexFunc(offers, func(o *offer) bool { return o.id() == id || "server/"+o.Server == id })
		if i < 0 || offers[i].section == sectionRequest {
			return fault.New(fault.NotFound, "you cannot install this server").WithHint("the server does not exist, or is not available to you")
		}
		chosen = offers[i]
		p.Title = "Install " + safetext.Escape(chosen.title())
	}
	if p.Portal.Install, err = v.installationOf(chosen); err != nil {
		return err
	}
	if p.Servers, err = v.servers("", nil); err != nil {
		return err
	}
	p.Servers = slices.DeleteFunc(p.Servers, func(s server) bool { return !s.Connected && !s.NeedsLogin && !s.Lost })
	p.Clients, err = v.clients()
	return err
}

func (v *visit) installationOf(o *offer) (*installation, error) {
	in := &installation{Registry: v.c.PublicURL}
	if o.Public { // an editor finds no other entry
		in.RegistryName = o.RegistryName
	}
	if o.Document != "" {
		in.Document = readableJSON(string(o.Document))
		return in, nil
	}
	in.Name, in.URL = o.Server, listings.EndpointURL(v.c.PublicURL, o.Server)
	if o.Server == record.ListingOfAll {
		form, err := v.selectionForm()
		if err != nil {
			return nil, err
		}
		in.Name, in.URL, in.Selection = "mcpraft", in.URL+form.Only.Path(), form
		if form.Only != "" {
			in.RegistryName = "" // that entry has all tools
		}
		if form.Error != nil {
			return &installation{Selection: form}, nil
		}
	}
	in.NeedsToken = !v.auth.SignsIn(v.caller.Principal.Issuer)
	for _, client := range clientfile.All() {
		if !client.HTTP {
			continue
		}
		setup, err := setupOf(client, in.Remote)
		if err != nil {
			return nil, err
		}
		in.Clients = append(in.Clients, setup)
	}
	slices.SortStableFunc(in.Clients, func(a, b clientSetup) int { return cmp.Compare(b.Link, a.Link) }) // links first
	return in, nil
}

// setupOf returns the easiest way to add r to a client.
func setupOf(c clientfile.Client, r clientfile.Remote) (clientSetup, error) {
	if address := c.InstallLink(r); address != "" {
		return clientSetup{Title: c.Title, Help: "Opens the app", Link: template.URL(address)}, nil //nolint:gosec // the scheme is a constant, and the rest is escaped
	}
	if command := c.InstallCommand(r); command != "" {
		return clientSetup{Title: c.Title, Help: "Run this command", Text: command}, nil
	}
	entry := clientfile.Entry{URL: r.URL}
	if r.NeedsToken {
		entry.Headers = map[string]string{"Authorization": "Bearer YOUR_API_TOKEN"}
	}
	text, err := c.Put(nil, r.Name, entry)
	path := c.Path(clientfile.System{Home: "~", Getenv: func(string) string { return "" }})
	return clientSetup{Title: c.Title, Help: "Add this to " + path, Text: strings.TrimSpace(string(text))}, err
}
