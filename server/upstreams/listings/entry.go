package listings

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strings"

	apiv0 "github.com/modelcontextprotocol/registry/pkg/api/v0"
	"github.com/modelcontextprotocol/registry/pkg/model"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// A Gateway holds the settings of a node that appear in entries.
type Gateway struct {
	PublicURL string
	Namespace string
	SignIn    bool // clients obtain their tokens from the gateway
}

// EndpointURL returns the URL of a server at a gateway. server can be record.ListingOfAll.
func EndpointURL(publicURL, server string) string {
	if server == record.ListingOfAll {
		return publicURL + "/mcp"
	}
	return publicURL + "/servers/" + server + "/mcp"
}

// An Entry is a listing as a node serves it. It is immutable.
type Entry struct {
	record.Listing // Title and Description default to the values in the document

	Name         string // of the listing
	RegistryName string
	Version      string

	revision         uint64
	created, updated record.LogTime
	subjects         []record.Subject
	searchText       string // in lowercase
	response         []byte // an apiv0.ServerResponse
}

// specOf decodes an object of record.ListingKind.
func specOf(o *record.Object) (*record.Listing, error) {
	spec, err := o.Decode()
	if err != nil {
		return nil, err
	}
	return spec.(*record.Listing), nil
}

func (g Gateway) entryOf(o *record.Object) (*Entry, error) {
	l, err := specOf(o)
	if err != nil {
		return nil, err
	}
	e := &Entry{Listing: *l, Name: o.Name, revision: o.Revision, created: o.Created, updated: o.Updated}
	for _, text := range e.VisibleTo {
		if s, err := record.ParseSubject(text); err == nil {
			e.subjects = append(e.subjects, s)
		}
	}
	server, err := g.serverOf(e)
	if err != nil {
		return nil, err
	}
	e.RegistryName, e.Version = server.Name, server.Version
	e.Title, e.Description = cmp.Or(e.Title, server.Title), cmp.Or(e.Description, server.Description)
	e.searchText = strings.ToLower(server.Name + "\n" + server.Title + "\n" + server.Description)
	official := &apiv0.RegistryExtensions{
		Status:          model.Status(cmp.Or(e.Status, record.ListingActive)),
		StatusChangedAt: o.Updated.Time().UTC(),
		PublishedAt:     o.Created.Time().UTC(),
		UpdatedAt:       o.Updated.Time().UTC(),
		IsLatest:        true,
	}
	e.response, err = json.Marshal(apiv0.ServerResponse{Server: server, Meta: apiv0.ResponseMeta{Official: official}})
	return e, err
}

func (g Gateway) serverOf(e *Entry) (apiv0.ServerJSON, error) {
	if e.Document != "" {
		return parseDocument(e.Document)
	}
	remote := model.Transport{Type: model.TransportTypeStreamableHTTP, URL: EndpointURL(g.PublicURL, e.Server)}
	if !g.SignIn {
		remote.Headers = []model.KeyValueInput{tokenHeader}
	}
	server := apiv0.ServerJSON{
		Schema:      model.CurrentSchemaURL,
		Name:        RegistryName(g.Namespace, e.Name, &e.Listing),
		Title:       e.Title,
		Description: e.Description,
		Remotes:     []model.Transport{remote},
	}
	// Clients assume that a version never changes. The hash covers new settings and reused revisions.
	content, err := json.Marshal(server)
	hash := sha256.Sum256(content)
	server.Version = fmt.Sprintf("1.0.%d+%x", e.revision, hash[:4])
	return server, err
}

// tokenHeader makes a client prompt for an API token. The variable has a distinctive name, because
// a client can reuse its value for any server that has a variable of the same name.
var tokenHeader = model.KeyValueInput{
	Name:  "Authorization",
	Value: "Bearer {mcpraft_token}", IsRequired: true, IsSecret: true,
	Variables: map[string]model.Input{"mcpraft_token": {Description: "Your mcpraft API token", IsRequired: true, IsSecret: true}},
}

// Deleted reports whether the entry exists only to notify mirrors.
func (e *Entry) Deleted() bool { return e.Status == record.ListingDeleted }

func (e *Entry) visibleTo(c *exchange.Caller) bool {
	if e.Public || c.Principal == (record.Principal{}) {
		return e.Public
	}
	if len(e.VisibleTo) == 0 {
		return c.Match(record.Anyone) == exchange.Yes
	}
	return c.Match(e.subjects...) == exchange.Yes
}
