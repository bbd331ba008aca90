package record

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/url"
	"regexp"
	"slices"
	"unicode/utf8"
)

// ListingKind declares Listing.
var ListingKind = &Kind{
	ID: 2, Name: "listing", Plural: "listings", Max: 2000, Since: 4,
	Summary: "An entry in the portal and in the MCP Registry API.",
	Example: `{"server":"crm","description":"Customers and deals","contact":"sales-ops@example.org"}`,
	New:     func() Spec { return new(Listing) },

	Restore: RestoreReport, Access: EffectAllows,
	References: []string{KindServer},
}

// ListingOfAll is the Listing.Server of the aggregate endpoint.
const ListingOfAll = "*"

// Values of Listing.Status.
const (
	ListingActive     = "active"
	ListingDeprecated = "deprecated"
	ListingDeleted    = "deleted"
)

// Limits of a Listing.
const (
	MaxListingText    = 100      // characters of a title or a description, as in the registry's schema
	MaxServerDocument = 64 << 10 // bytes
)

// A Listing advertises a server. It allows nobody to use that server.
type Listing struct {
	// The name of an upstream or a virtual server, or * for all of a user's tools.
	Server string `cbor:"1,keyasint,omitempty" json:"server,omitempty" title:"Server" merge:"exclusive" impact:"known"`

	// The name that users see; the default is the name of the listing.
	Title string `cbor:"2,keyasint,omitempty" json:"title,omitempty" title:"Title" merge:"rewound" impact:"known"`

	// What the server is for, in at most 100 characters; required with a server.
	Description string `cbor:"3,keyasint,omitempty" json:"description,omitempty" title:"Description" merge:"rewound" impact:"known"`

	// The team to ask, such as Finance <finance@example.org>; only the portal shows it.
	Contact string `cbor:"4,keyasint,omitempty" json:"contact,omitempty" title:"Contact" merge:"rewound" impact:"known"`

	// The HTTPS page that Request access opens; the default is the contact.
	RequestURL string `cbor:"5,keyasint,omitempty" json:"request_url,omitempty" title:"Request URL" merge:"rewound" impact:"known"`

	// Users or groups, such as group:corp#sales; empty means all authenticated users.
	VisibleTo []string `cbor:"6,keyasint,omitempty" json:"visible_to,omitempty" title:"Visible to" merge:"merged" impact:"known"`

	// Serve the entry to callers without a token, which includes editors.
	Public bool `cbor:"7,keyasint,omitempty" json:"public,omitempty" title:"Public" merge:"merged" impact:"known"`

	// A deleted listing appears only to mirrors.
	Status string `cbor:"8,keyasint,omitempty" json:"status,omitempty" title:"Status" default:"active" enum:"active,deprecated,deleted" merge:"merged" impact:"known"`

	// The content of a server.json file, instead of a server; it must not contain secrets.
	Document ServerDocument `cbor:"9,keyasint,omitempty" json:"document,omitempty" title:"Document" merge:"exclusive" impact:"known"`
}

// Validate implements Spec. It does not check the members of Document, because replicas must agree
// on the result even if they were built with different versions of the registry's schema.
func (l *Listing) Validate() error {
	p := problems{noun: "listing"}
	switch {
	case (l.Server == "") == (l.Document == ""):
		p.add("server", "set either server or document")
	case l.Document != "":
		p.bounded("document", len(l.Document), MaxServerDocument)
		if l.Document[0] != '{' || !json.Valid([]byte(l.Document)) {
			p.add("document", "must be a JSON object")
		}
	case l.Server != ListingOfAll && ValidAlias(l.Server) != nil:
		p.add("server", "%.80q is not the name of an upstream or a virtual server, or *", l.Server)
	case l.Description == "":
		p.missing("description")
	}
	p.listingText("title", l.Title)
	p.listingText("description", l.Description)
	p.title("contact", l.Contact)
	p.text("request_url", l.RequestURL, MaxURL, false)
	if u, err := url.Parse(l.RequestURL); l.RequestURL != "" && (err != nil || u.Scheme != "https" || u.Host == "" || u.User != nil) {
		p.add("request_url", "must be an HTTPS URL without credentials")
	}
	p.subjects("visible_to", l.VisibleTo)
	if l.Public && len(l.VisibleTo) > 0 {
		p.add("visible_to", "cannot be set on a public listing, which everyone can read")
	}
	p.oneOf("status", l.Status, ListingActive, ListingDeprecated, ListingDeleted)
	return p.err()
}

func (p *problems) listingText(field, value string) {
	if n := utf8.RuneCountInString(value); n > MaxListingText {
		p.add(field, "has %d characters, the limit is %d", n, MaxListingText)
	} else if r, hidden := Unseen(value, false); hidden {
		p.add(field, "must not contain the invisible character U+%04X", r)
	} else {
		p.text(field, value, utf8.UTFMax*MaxListingText, false)
	}
}

// Names implements NamingSpec.
func (l *Listing) Names() (subjects, resources []*string) {
	for i := range l.VisibleTo {
		subjects = append(subjects, &l.VisibleTo[i])
	}
	return subjects, nil
}

// References implements ReferringSpec. A deleted listing can outlive its server, to notify mirrors.
func (l *Listing) References() []ObjectID {
	if l.Server == "" || l.Server == ListingOfAll || l.Status == ListingDeleted {
		return nil
	}
	return []ObjectID{{Kind: KindServer, Name: l.Server}}
}

// Narrows reports whether a caller who is offered the earlier listing might not be offered l.
func (l *Listing) Narrows(earlier *Listing) bool {
	switch {
	case earlier.Public && !l.Public, earlier.Status != ListingDeleted && l.Status == ListingDeleted:
		return true
	case len(l.VisibleTo) == 0:
		return false
	}
	dropped := func(subject string) bool { return !slices.Contains(l.VisibleTo, subject) }
	return len(earlier.VisibleTo) == 0 || slices.ContainsFunc(earlier.VisibleTo, dropped)
}

var namespacePattern = regexp.MustCompile(`^[a-zA-Z0-9]([a-zA-Z0-9.-]{0,126}[a-zA-Z0-9])?$`)

// ValidNamespace returns an error if text cannot precede a listing's name in the Registry API.
func ValidNamespace(text string) error {
	if !namespacePattern.MatchString(text) {
		return errors.New("must have at most 128 letters, digits, dots and hyphens, and start and end with a letter or digit")
	}
	return nil
}

// A ServerDocument is the text of a server.json file. In JSON and YAML, it is an object.
type ServerDocument string

// MarshalJSON implements json.Marshaler.
func (d ServerDocument) MarshalJSON() ([]byte, error) {
	if d == "" {
		return []byte("null"), nil
	}
	return []byte(d), nil
}

// UnmarshalJSON sorts the members and removes whitespace, so that equal documents have equal text.
func (d *ServerDocument) UnmarshalJSON(text []byte) error {
	var members map[string]any
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if decoder.Decode(&members) != nil {
		return errors.New("must be the object in a server.json file")
	}
	if members == nil {
		*d = ""
		return nil
	}
	sorted, err := json.Marshal(members)
	*d = ServerDocument(sorted)
	return err
}
