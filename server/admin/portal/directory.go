package portal

import (
	"cmp"
	"hash/crc32"
	"net/mail"
	"net/url"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/safetext"
	"github.com/mcpraft/mcpraft/server/upstreams/listings"
)

const (
	cardsPerPage   = 60
	toolsPerCard   = 100
	maxSearchWords = 8
	hues           = 8
)

// A directory is the data of the Servers tab.
type directory struct {
	All      card // for the aggregate endpoint
	URL      string
	NoAccess bool
	Sections []section
	Pager    pager
}

type section struct {
	Title string
	Cards []card
}

// The sections, in the order of the page.
const (
	sectionUsable = iota
	sectionRequest
	sectionExternal
)

var sectionTitles = [...]string{"Your servers", "Available on request", "Other approved servers"}

// A card shows one server and the user's next step.
type card struct {
	Title, Initial, Description string
	Contact, Step               link // without a URL, a contact is plain text and there is no step
	Badges                      []badge
	Note                        string
	Tools                       []string
	ToolCount                   int
	Hue                         uint32 // selects a color in style.css
}

// An offer is a server that a user can use, a listing that the user can see, or both.
type offer struct {
	*listings.Entry         // for a server without a visible listing, only Server is set
	use             *usable // nil if the user cannot use the server now
	section         int
	sortKey         string
}

func (o *offer) title() string {
	if o.Title == "" && o.use != nil && o.use.title != "" {
		return o.use.title
	}
	return cmp.Or(o.Title, o.Name, o.Server)
}

// id identifies the offer in a URL.
func (o *offer) id() string {
	if o.Name == "" {
		return "server/" + o.Server
	}
	return "listing/" + o.Name
}

// matches reports whether each word, in lowercase, is in a text that the user can see.
func (o *offer) matches(words []string) bool {
	texts := []string{o.title(), o.Name, o.Server, o.Description, o.Contact}
	if o.use != nil {
		texts = append(texts, o.use.tools...)
	}
	text := strings.ToLower(strings.Join(texts, "\n"))
	return !slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(text, word) })
}

// offers returns the offer of the aggregate endpoint, and the other offers in the order of the page.
func (v *visit) offers() (all *offer, list []*offer, err error) {
	r, err := v.reach()
	if err != nil {
		return nil, nil, err
	}
	entries, err := v.listings.Visible(v.r.Context(), &v.caller)
	if err != nil {
		return nil, nil, err
	}
	all = &offer{Entry: unlisted(record.ListingOfAll)}
	listed := make(map[string]bool)
	for _, e := range entries {
		switch {
		case e.Deleted():
		case e.Server != record.ListingOfAll:
			listed[e.Server] = true
			list = append(list, r.offerOf(e))
		case all.Name == "":
			all.Entry = e
		}
	}
	for name := range r.servers {
		if !listed[name] {
			list = append(list, r.offerOf(unlisted(name)))
		}
	}
	slices.SortFunc(list, func(a, b *offer) int { return cmp.Or(a.section-b.section, cmp.Compare(a.sortKey, b.sortKey)) })
	return all, list, nil
}

func unlisted(server string) *listings.Entry {
	return &listings.Entry{Server: server}
}

func (r *reach) offerOf(e *listings.Entry) *offer {
	o := &offer{Entry: e, use: r.servers[e.Server]}
	o.sortKey = strings.ToLower(o.title()) + "\n" + o.id()
	switch {
	case e.Document != "":
		o.section = sectionExternal
	case o.use == nil && !r.unavailable(e.Server):
		o.section = sectionRequest
	}
	return o
}

func (v *visit) fillServers(p *page) error {
	all, offers, err := v.offers()
	if err != nil {
		return err
	}
	d := &directory{
		All:      card{Description: all.Description, Contact: contactLink(all.Contact), Step: requestLink(all)},
		URL:      listings.EndpointURL(v.c.PublicURL, record.ListingOfAll),
		NoAccess: len(offers) == 0 || offers[0].section != sectionUsable,
	}
	query := strings.TrimSpace(v.r.FormValue("q"))
	if words := strings.Fields(strings.ToLower(query)); len(words) > 0 {
		words = words[:min(len(words), maxSearchWords)]
		offers = slices.DeleteFunc(offers, func(o *offer) bool { return !o.matches(words) })
	}
	offers, d.Pager = paginate(v.r, offers, cardsPerPage)
	d.Pager.Query = query
	states, err := v.statesOf(offers)
	if err != nil {
		return err
	}
	for i, o := range offers {
		if i == 0 || o.section != offers[i-1].section {
			d.Sections = append(d.Sections, section{Title: sectionTitles[o.section]})
		}
		last := &d.Sections[len(d.Sections)-1]
		last.Cards = append(last.Cards, v.cardOf(o, d.All.Step, states))
	}
	p.Title, p.Portal.Directory = "Servers", d
	return nil
}

// cardOf returns the card of o. helpDesk is where users request access if the listing names nobody.
func (v *visit) cardOf(o *offer, helpDesk link, states upstreamStates) card {
	c := card{Title: safetext.Escape(o.title()), Description: safetext.Escape(o.Description), Contact: contactLink(o.Contact)}
	c.Initial = strings.ToUpper(string([]rune(c.Title)[0]))
	c.Hue = crc32.ChecksumIEEE([]byte(c.Title)) % hues
	install := link{"Install", v.pageOf("-/connect/" + o.id())}
	switch {
	case o.section == sectionExternal:
		c.Note, c.Step = "Does not use the gateway", install
	case o.section == sectionRequest:
		if c.Step = cmp.Or(requestLink(o), helpDesk); c.Step.URL == "" {
			c.Note = "To request access, ask " + cmp.Or(o.Contact, "your administrator")
		}
	case o.use == nil:
		c.Badges, c.Note = []badge{{"Unavailable", "", "off"}}, "Offers no tools right now"
	case o.use.connect != "":
		c.Badges, c.Step = []badge{{"Account needed", "warn", "key"}}, link{"Connect account", v.pageOf(o.use.connect)}
	default:
		c.Badges, c.Step = []badge{states.badgeOf(o.use.upstreams)}, install
	}
	if o.use != nil {
		c.ToolCount = len(o.use.tools)
		c.Tools = o.use.tools[:min(c.ToolCount, toolsPerCard)]
		if o.use.expires != 0 {
			c.Badges = append(c.Badges, badge{timeLeft(o.use.expires.Time()), "info", "clock"})
		}
	}
	if o.Status == record.ListingDeprecated {
		c.Badges = append(c.Badges, badge{"Deprecated", "warn", "warn"})
	}
	if len(c.Badges) > 1 && c.Badges[0] == ready {
		c.Badges = c.Badges[1:]
	}
	return c
}

// contactLink links an email address or an HTTPS URL. Any other contact has no URL.
func contactLink(contact string) link {
	if u, err := url.Parse(contact); err == nil && u.Scheme == "https" && u.Host != "" {
		return link{u.Host, contact}
	}
	if address, err := mail.ParseAddress(contact); err == nil {
		return link{cmp.Or(address.Name, address.Address), "mailto:" + url.PathEscape(address.Address)}
	}
	return link{Name: contact}
}

// requestLink returns the link that requests access to o, or the zero link.
func requestLink(o *offer) link {
	if address := cmp.Or(o.RequestURL, contactLink(o.Contact).URL); address != "" {
		return link{"Request access", address}
	}
	return link{}
}
