package adminapi

import (
	"context"
	"encoding/json"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// Limits on the consequences of one change.
const (
	MaxConsequences  = 100
	MaxAffectedItems = 20 // of one consequence
)

// Values of [Consequence.Effect].
const (
	EffectFilesLost            = "files_lost" // appears only with a rejection, because no change deletes files
	EffectAccountsDisconnected = "accounts_disconnected"
	EffectTokenRevoked         = "token_revoked"
	EffectEventsDeleted        = "events_deleted"
	EffectWeakened             = "enforcement_weakened"
	EffectSecretLost           = "secret_lost"
	EffectToolsLost            = "tools_lost"
	EffectAccessLost           = "access_lost"
	EffectOther                = "other"
	EffectOmitted              = "omitted" // stands for the consequences beyond MaxConsequences
)

// A Consequence is something that a change destroys or weakens. It names only what the caller is allowed to see.
type Consequence struct {
	// Effect is files_lost, accounts_disconnected, token_revoked, events_deleted, enforcement_weakened, secret_lost,
	// tools_lost, access_lost, other or omitted. Later releases can add values.
	Effect string `json:"effect"`

	Kind         string         `json:"kind,omitempty"`         // of the object whose change has the effect
	Name         string         `json:"name,omitempty"`         // of that object
	Irreversible bool           `json:"irreversible,omitempty"` // a revert does not undo the effect
	Count        int            `json:"count,omitempty"`        // of the affected items that the caller is allowed to see
	Items        []AffectedItem `json:"items,omitempty"`        // the first 20 of them
	Message      string         `json:"message"`                // the same facts as a sentence
}

// An AffectedItem is a tool, a role, an account, or the files of a user.
type AffectedItem struct {
	Name  string     `json:"name"`            // for display
	User  *Principal `json:"user,omitempty"`  // the owner of an account or of files
	Bytes *int64     `json:"bytes,omitempty"` // the size of files, if their node responds
}

// A PreviewSpec is one request that would change the configuration.
type PreviewSpec struct {
	Method string          `json:"method"`         // such as DELETE
	Path   string          `json:"path"`           // with the query, such as /v1/upstreams/crm?credentials=true
	Body   json.RawMessage `json:"body,omitempty"` // the request's JSON body

	IfMatch         uint64 `json:"if_match,omitempty"`         // the revision in the header If-Match
	Override        bool   `json:"override,omitempty"`         // the header Mcpraft-Override
	MoveCredentials bool   `json:"move_credentials,omitempty"` // the header Mcpraft-Move-Credentials
}

// PreviewRequest returns what a change would destroy or weaken, or why it would be rejected. It changes nothing,
// runs no trial and contacts no server. It needs the same permissions as the change.
type PreviewRequest struct {
	ReadOptions
	PreviewSpec `body:"json"`
}

// A Preview is the response to [PreviewRequest].
type Preview struct {
	Consequences []Consequence `json:"consequences"`        // the most severe first; with a rejection, the loss that it prevents
	Rejection    *Error        `json:"rejection,omitempty"` // set if the change would fail
}

// Err returns the rejection as the error that the change would return, or nil.
func (p *Preview) Err() error {
	if p.Rejection == nil {
		return nil
	}
	return p.Rejection.fault(fault.Parse(p.Rejection.Code))
}

// About returns the resource that the request applies to.
func (*PreviewRequest) About() Resource { return own }

// A Request is a pointer to a request of this package, such as a [RevokeTokenRequest].
type Request interface{ request }

// Removal returns the request with which op removes the named object.
func Removal(op Op, name string, o WriteOptions) Request {
	return &objectRequest{write: &o, operation: op, Name: name}
}

// PreviewChange returns the consequences that r would have, without making the change.
func (c *Client) PreviewChange(ctx context.Context, r Request) (Preview, Info, error) {
	spec := PreviewSpec{Method: methodOf(r), Path: pathOf(r)}
	if query := queryOf(r); len(query) > 0 {
		spec.Path += "?" + query.Encode()
	}
	if body := bodyOf(r); body != nil {
		encoded, err := json.Marshal(body)
		if err != nil {
			return Preview{}, Info{}, fault.New(fault.Invalid, "cannot encode the request: %v", err).WithHint("check its JSON fields")
		}
		spec.Body = encoded
	}
	if _, write := r.options(); write != nil {
		spec.IfMatch = write.IfMatch
		spec.Override = write.Override || c.override
		spec.MoveCredentials = write.MoveCredentials
	}
	return call[Preview](ctx, c, &PreviewRequest{PreviewSpec: spec})
}
