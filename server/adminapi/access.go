package adminapi

import (
	"context"
	"encoding/json"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

// AccessSettings control how the access rules are applied.
type AccessSettings struct {
	// Whether to allow, record or deny MCP requests that no role allows.
	//
	// `open` skips the check.
	Mode string `cbor:"10,keyasint" json:"mode" title:"Access mode" enum:"open,observe,enforce" impact:"known"`

	// Report a denial as such; otherwise, the resource appears not to exist.
	Disclose bool `cbor:"11,keyasint,omitempty" json:"disclose" title:"Disclose denials" impact:"known"`

	// A node denies MCP requests after this long without a leader; empty means 5 minutes.
	MaxStaleness Duration `cbor:"12,keyasint,omitempty" json:"max_staleness,omitzero" title:"Maximum staleness" impact:"unknown"`
}

// Access holds the access rules that the caller is allowed to see.
type Access struct {
	AccessSettings
	Revision uint64  `cbor:"13,keyasint,omitempty" json:"revision"` // of the whole rule set; 0 if no rule was ever created
	Roles    []Role  `cbor:"14,keyasint,omitempty" json:"roles"`    // sorted by name, built-in roles first
	Grants   []Grant `cbor:"15,keyasint,omitempty" json:"grants"`   // sorted by subject and role
	Blocks   []Block `cbor:"16,keyasint,omitempty" json:"blocks"`   // sorted by subject
	Next     string  `cbor:"17,keyasint,omitempty" json:"next,omitempty"`

	Holders []Holder `cbor:"18,keyasint,omitempty" json:"holders,omitempty"` // only with AccessRequest.Server
}

// A RoleSpec defines a role: a set of permissions on resources. Roles are additive and never deny.
type RoleSpec struct {
	Name string `cbor:"1,keyasint" json:"name"`

	// tools.call, prompts.get, resources.read, roles.grant, or operation names. An operation name can have a
	// wildcard at one end, such as `upstreams.*` or `*.list`.
	Permissions []string `cbor:"2,keyasint" json:"permissions" schema:"maxItems=64"`

	Resources   []string `cbor:"3,keyasint" json:"resources" schema:"maxItems=256"` // such as tool/crm/search_*, server/crm, upstream/crm-*; a leading "!" excludes from this role; at most 256
	When        string   `cbor:"4,keyasint,omitempty" json:"when,omitempty"`        // a condition in CEL; at most 2 KiB
	Description string   `cbor:"5,keyasint,omitempty" json:"description,omitempty"`
}

// A Role is a stored or built-in role.
type Role struct {
	RoleSpec

	// Whether the role is built in. Built-in roles cannot be changed. A stored role named approver replaces the
	// built-in role of that name.
	BuiltIn bool `cbor:"10,keyasint,omitempty" json:"built_in,omitempty"`

	Created  Time     `cbor:"11,keyasint,omitempty" json:"created,omitzero" clock:"log"`
	Updated  Time     `cbor:"12,keyasint,omitempty" json:"updated,omitzero" clock:"log"`
	Revision uint64   `cbor:"13,keyasint,omitempty" json:"revision,omitempty"`
	Unknown  []string `cbor:"14,keyasint,omitempty" json:"unknown,omitempty"` // names in the role that match nothing known yet
}

// A HeldRole is an assigned role, optionally restricted to some of its resources.
type HeldRole struct {
	Role string `cbor:"1,keyasint" json:"role" title:"Role" impact:"known"`

	// Limits the role to patterns such as server/crm or tool/crm/search_*; empty means no restriction.
	//
	// It can also have tool names at /mcp, such as crm__search_*.
	On []string `cbor:"2,keyasint,omitempty" json:"on,omitempty" title:"Resources" schema:"maxItems=16" impact:"known"`
}

// A GrantSpec assigns a role to a subject. There is at most one grant per subject and role.
type GrantSpec struct {
	// One of user:ISSUER#NAME, group:ISSUER#NAME, client:ISSUER#ID, issuer:ISSUER and anyone.
	//
	// ISSUER is a URL, or the issuer's name in the node's configuration.
	Subject string `cbor:"10,keyasint" json:"subject" title:"Subject" impact:"known"`

	HeldRole

	// The grant applies only to tokens with all of these scopes; empty matches every token.
	Scopes []string `cbor:"11,keyasint,omitempty" json:"scopes,omitempty" title:"Required scopes" schema:"maxItems=16" impact:"known"`

	// Empty means that the grant is permanent.
	Expires Time `cbor:"12,keyasint,omitempty" json:"expires,omitzero" title:"Expires" impact:"unknown"`

	// More access with the same role. Each part has its own resources, scopes and end.
	Also []GrantPart `cbor:"13,keyasint,omitempty" json:"also,omitempty" since:"8" title:"Further parts" schema:"maxItems=63" impact:"unknown"`
}

// A GrantPart is a further part of a grant. It inherits no field from the first part.
type GrantPart struct {
	// Limits the role to patterns such as server/crm or tool/crm/search_*; empty means no restriction.
	On []string `cbor:"2,keyasint,omitempty" json:"on,omitempty" title:"Resources" schema:"maxItems=16"`

	// The part applies only to tokens with all of these scopes; empty matches every token.
	Scopes []string `cbor:"11,keyasint,omitempty" json:"scopes,omitempty" title:"Required scopes" schema:"maxItems=16"`

	// Empty means that the part is permanent.
	Expires Time `cbor:"12,keyasint,omitempty" json:"expires,omitzero" title:"Expires"`
}

// Parts returns each part of s as a spec without Also. s allows what any of them allows.
func (s *GrantSpec) Parts() []GrantSpec {
	part := *s
	part.Also = nil
	parts := []GrantSpec{part}
	for _, more := range s.Also {
		part.On, part.Scopes, part.Expires = more.On, more.Scopes, more.Expires
		parts = append(parts, part)
	}
	return parts
}

// A Grant is a stored grant.
type Grant struct {
	GrantSpec
	By       Principal `cbor:"20,keyasint" json:"by"`
	At       Time      `cbor:"21,keyasint,omitempty" json:"at,omitzero" clock:"log"`
	Revision uint64    `cbor:"22,keyasint,omitempty" json:"revision,omitempty"`
	Unknown  []string  `cbor:"23,keyasint,omitempty" json:"unknown,omitempty"` // names in the rule that the cluster has not seen yet
}

// A BlockSpec denies all access to a user or client, regardless of grants.
type BlockSpec struct {
	// One of user:ISSUER#NAME, client:ISSUER#ID and token/NAME.
	Subject string `cbor:"1,keyasint" json:"subject" title:"Subject" impact:"known"`

	Reason string `cbor:"2,keyasint,omitempty" json:"reason,omitempty" title:"Reason" impact:"known"`

	// Empty means that the block lasts until it is removed.
	Until Time `cbor:"3,keyasint,omitempty" json:"until,omitzero" title:"Expires" impact:"known"`
}

// A Block is a stored block.
type Block struct {
	BlockSpec
	By       Principal `cbor:"10,keyasint" json:"by"`
	At       Time      `cbor:"11,keyasint,omitempty" json:"at,omitzero" clock:"log"`
	Revision uint64    `cbor:"12,keyasint,omitempty" json:"revision,omitempty"`
	Expired  bool      `cbor:"13,keyasint,omitempty" json:"expired,omitempty"`
}

// AccessRequest reads the access rules. [Client.Access] fetches and merges all pages.
type AccessRequest struct {
	ReadOptions
	After string `cbor:"10,keyasint,omitempty" query:"after"` // the `next` value from the previous page

	// Return `holders` instead of the rules: the grants and API tokens that allow items of this upstream.
	Server string `cbor:"11,keyasint,omitempty" query:"server"`
}

// An AccessChange is a set of rule changes that is applied atomically.
type AccessChange struct {
	Settings *AccessSettingsChange `cbor:"10,keyasint,omitempty" json:"settings,omitempty"`
	Roles    []RoleSpec            `cbor:"11,keyasint,omitempty" json:"roles,omitempty"` // created or replaced
	Grants   []GrantSpec           `cbor:"12,keyasint,omitempty" json:"grants,omitempty"`
	Blocks   []BlockSpec           `cbor:"13,keyasint,omitempty" json:"blocks,omitempty"`
	Remove   AccessRemoval         `cbor:"14,keyasint,omitzero" json:"remove,omitzero"`

	// Add adds the parts of each grant to the existing grant for the same subject and role, instead
	// of replacing it.
	Add    bool `cbor:"15,keyasint,omitempty" json:"add,omitempty"`
	DryRun bool `cbor:"16,keyasint,omitempty" json:"dry_run,omitempty"` // report the changes without applying them

	// Apply the change even if it removes the last holder of the `admin` role or blocks the caller.
	Force bool `cbor:"17,keyasint,omitempty" json:"force,omitempty"`

	// Only names the lists that are exhaustive: any of "roles", "grants" and "blocks". Existing
	// rules that are missing from an exhaustive list are removed.
	Only []string `cbor:"18,keyasint,omitempty" json:"only,omitempty" enum:"roles,grants,blocks"`
}

// AccessSettingsChange is a partial update of [AccessSettings]. Nil or empty fields are unchanged.
type AccessSettingsChange struct {
	// How to handle MCP requests that no role allows: skip the check, record them, or deny them.
	Mode string `cbor:"10,keyasint,omitempty" json:"mode,omitempty" enum:"open,observe,enforce"`

	// Report denials as such. Otherwise, a denied resource appears not to exist.
	Disclose *bool `cbor:"11,keyasint,omitempty" json:"disclose,omitempty"`

	// A node denies MCP requests after this long without contact with the leader. 0s selects the default of 5m.
	MaxStaleness *Duration `cbor:"12,keyasint,omitempty" json:"max_staleness,omitempty"`
}

// An AccessRemoval lists rules to remove. Naming a rule that does not exist is an error.
type AccessRemoval struct {
	Roles  []string       `cbor:"1,keyasint,omitempty" json:"roles,omitempty"`
	Grants []RemovedGrant `cbor:"2,keyasint,omitempty" json:"grants,omitempty"`
	Blocks []string       `cbor:"3,keyasint,omitempty" json:"blocks,omitempty"` // subjects of the blocks
}

// A RemovedGrant revokes a role from a subject. If On is set, the role is revoked only for those
// resources, in every part of the grant.
type RemovedGrant struct {
	Subject string `cbor:"10,keyasint" json:"subject"`
	HeldRole
}

// ChangeAccessRequest changes access rules. IfMatch is the revision of the whole rule set. Without
// IfMatch, the change is applied regardless of concurrent changes.
type ChangeAccessRequest struct {
	WriteOptions
	AccessChange `body:"json"`
}

// ChangedAccess is the response to [ChangeAccessRequest].
type ChangedAccess struct {
	Revision uint64        `cbor:"1,keyasint,omitempty" json:"revision"`                  // of the whole rule set
	Time     Time          `cbor:"2,keyasint,omitempty" json:"time,omitzero" clock:"log"` // log time of the change; 0 if nothing changed
	Changes  []ChangedRule `cbor:"10,keyasint,omitempty" json:"changes"`                  // empty if the rules were already as requested
	Notes    []string      `cbor:"11,keyasint,omitempty" json:"notes,omitempty"`          // warnings about possibly unintended effects

	// For a dry run, the listed tools that its grants allow at each upstream that they name, such as `3 tools`.
	Tools map[string]string `cbor:"12,keyasint,omitempty" json:"tools,omitempty"`
}

// A ChangedRule shows one rule before and after a change, in the format of [Access]. Before or
// After is nil if the rule does not exist at that point.
type ChangedRule struct {
	What   string          `cbor:"1,keyasint" json:"what"`                                       // "settings", "role NAME", "grant of ROLE to SUBJECT" or "block of SUBJECT"
	Before json.RawMessage `cbor:"2,keyasint,omitempty" json:"before,omitempty" schema:"object"` // absent if the rule was created
	After  json.RawMessage `cbor:"3,keyasint,omitempty" json:"after,omitempty" schema:"object"`  // absent if the rule was removed
}

// An ExplainSpec describes a permission check.
type ExplainSpec struct {
	Permission string          `cbor:"10,keyasint" json:"permission"`                               // such as tools.call or upstreams.put
	On         string          `cbor:"11,keyasint,omitempty" json:"on" schema:"optional"`           // a resource, or a tool name at /mcp; empty means any resource
	Args       json.RawMessage `cbor:"12,keyasint,omitempty" json:"args,omitempty" schema:"object"` // tool arguments as a JSON object, for roles with a condition
	As         *Somebody       `cbor:"13,keyasint,omitempty" json:"as,omitempty"`                   // nil means the caller
}

// Somebody is the identity whose permissions are checked: an API token, or the holder of a token
// from an issuer.
type Somebody struct {
	Token string `cbor:"1,keyasint,omitempty" json:"token,omitempty"` // Name of an API token. Cannot be combined with other fields.

	// ISSUER#NAME, or any subject in the format of a grant. Nothing else is assumed about the principal.
	User string `cbor:"2,keyasint,omitempty" json:"user,omitempty"`

	Client string   `cbor:"3,keyasint,omitempty" json:"client,omitempty"` // OAuth client ID
	Groups []string `cbor:"4,keyasint,omitempty" json:"groups,omitempty"` // group names used by the issuer
	Scopes []string `cbor:"5,keyasint,omitempty" json:"scopes,omitempty"`
}

// ExplainRequest checks whether an identity has a permission, and requests the reason.
type ExplainRequest struct {
	ReadOptions
	ExplainSpec `body:"json"`
}

// An Explanation is the response to [ExplainRequest].
type Explanation struct {
	Allowed bool     `cbor:"1,keyasint,omitempty" json:"allowed"`
	Who     string   `cbor:"2,keyasint" json:"who"`                      // a subject, or token/NAME
	On      string   `cbor:"3,keyasint,omitempty" json:"on"`             // the resource in the syntax of access rules
	Why     string   `cbor:"4,keyasint" json:"why"`                      // human-readable reason
	Role    string   `cbor:"5,keyasint,omitempty" json:"role,omitempty"` // the role that allows the request, or else the closest role that would
	Grant   *Grant   `cbor:"6,keyasint,omitempty" json:"grant,omitempty"`
	Pattern string   `cbor:"7,keyasint,omitempty" json:"pattern,omitempty"` // the deciding pattern of the role or grant
	Scopes  []string `cbor:"8,keyasint,omitempty" json:"scopes,omitempty"`  // required scopes that the token lacks
	Next    []string `cbor:"9,keyasint,omitempty" json:"next,omitempty"`    // commands, any one of which would grant the permission

	// The cluster's access mode. Unless it is `enforce`, MCP requests succeed even if no role allows them.
	Mode string `cbor:"10,keyasint" json:"mode" enum:"open,observe,enforce"`

	Warning string `cbor:"11,keyasint,omitempty" json:"warning,omitempty"` // set if the user was never seen

	Verdict *Verdict `cbor:"12,keyasint,omitempty" json:"verdict,omitempty"` // for one tool, prompt or resource; Allowed covers only the roles

	Provisioning *Provisioning `cbor:"20,keyasint,omitempty" json:"provisioning,omitempty"` // as in User; needs the permission to read users, except for the caller
}

// WhoRequest lists the subjects that have a permission.
type WhoRequest struct {
	ReadOptions

	// tools.call, prompts.get, resources.read, or the name of an operation.
	Permission string `cbor:"10,keyasint" query:"permission" schema:"required"`

	On    string `cbor:"11,keyasint,omitempty" query:"on"`                                                // a resource, or the name of a tool at /mcp
	After string `cbor:"12,keyasint,omitempty" query:"after"`                                             // the `next` value from the previous page
	Limit uint64 `cbor:"13,keyasint,omitempty" query:"limit" schema:"minimum=1 maximum=1000 default=100"` // 1 to 1000; 0 means 100
}

// A Holder is a subject and the role that gives it a permission.
type Holder struct {
	Subject string `cbor:"10,keyasint" json:"subject"` // as in GrantSpec, or token/NAME for an API token
	HeldRole
	Scopes  []string `cbor:"11,keyasint,omitempty" json:"scopes,omitempty"` // scopes that the subject's token must have
	When    string   `cbor:"12,keyasint,omitempty" json:"when,omitempty"`   // condition that must be true
	Expires Time     `cbor:"13,keyasint,omitempty" json:"expires,omitzero"`

	// These fields are set only in [Access].
	Uses    []string `cbor:"20,keyasint,omitempty" json:"uses,omitempty"` // the allowed items, such as "2 of 5 tools: get, search"
	Blocked bool     `cbor:"21,keyasint,omitempty" json:"blocked,omitempty"`
}

// WhoAmIRequest reads the caller's identity. It needs no permission and also accepts MCP-only
// tokens.
type WhoAmIRequest struct{ ReadOptions }

// An Identity is the response to [WhoAmIRequest].
type Identity struct {
	Subject string    `cbor:"1,keyasint" json:"subject"` // user:ISSUER#NAME
	User    Principal `cbor:"2,keyasint" json:"user"`
	Token   string    `cbor:"3,keyasint,omitempty" json:"token,omitempty"` // name of the API token; empty for a token from an issuer
	Client  string    `cbor:"4,keyasint,omitempty" json:"client_id,omitempty"`
	Groups  []string  `cbor:"5,keyasint,omitempty" json:"groups,omitempty"`
	Scopes  []string  `cbor:"6,keyasint,omitempty" json:"scopes,omitempty"`
	Expires Time      `cbor:"7,keyasint,omitempty" json:"expires,omitzero"`
	Roles   []Holder  `cbor:"8,keyasint,omitempty" json:"roles"`                  // each with the subject through which the caller holds it
	Mode    string    `cbor:"9,keyasint" json:"mode" enum:"open,observe,enforce"` // the cluster's access mode
	Remarks []string  `cbor:"10,keyasint,omitempty" json:"remarks,omitempty"`     // notes on parts of the token that were not used, such as missing groups

	// URLs of the issuers that the node trusts, keyed by their configured names. Rules accept either form.
	Issuers map[string]string `cbor:"11,keyasint,omitempty" json:"issuers,omitempty"`
}

// ReviewRequest lists the subjects that have a role or were recently denied, sorted by subject.
type ReviewRequest struct {
	ReadOptions
	After string `cbor:"10,keyasint,omitempty" query:"after"`                                             // start after this subject
	Limit uint64 `cbor:"11,keyasint,omitempty" query:"limit" schema:"minimum=1 maximum=1000 default=100"` // 1 to 1000; 0 means 100
}

// A Review is the response to [ReviewRequest].
type Review struct {
	Page[Reviewed]
	Mode   string   `cbor:"10,keyasint" json:"mode" enum:"open,observe,enforce"`
	Silent []string `cbor:"11,keyasint,omitempty" json:"silent,omitempty"` // nodes that did not report their denials
}

// Reviewed holds the roles and denied requests of one subject.
type Reviewed struct {
	Subject string    `cbor:"1,keyasint" json:"subject"` // a subject in the same format as in Holder
	Roles   []Reason  `cbor:"2,keyasint,omitempty" json:"roles"`
	Refused []Refusal `cbor:"3,keyasint,omitempty" json:"refused,omitempty"` // requests that no role allowed, since the nodes started
}

// A Reason is a role that a subject holds, with the user who granted it.
type Reason struct {
	HeldRole

	// The user who granted the role. Absent for a role of an API token.
	By Principal `cbor:"10,keyasint,omitzero" json:"by,omitzero"`

	At      Time `cbor:"11,keyasint,omitempty" json:"at,omitzero" clock:"log"`
	Expires Time `cbor:"12,keyasint,omitempty" json:"expires,omitzero"`
}

// A Refusal counts attempts at an action that no role allowed.
type Refusal struct {
	Permission string `cbor:"1,keyasint" json:"permission"`
	On         string `cbor:"2,keyasint" json:"on"`
	Times      uint64 `cbor:"3,keyasint" json:"times"`
	Last       Time   `cbor:"4,keyasint" json:"last"`
	Passed     bool   `cbor:"5,keyasint,omitempty" json:"passed,omitempty"` // recorded but not denied, because the cluster is not in enforce mode
	Via        string `cbor:"6,keyasint,omitempty" json:"via,omitempty"`    // the virtual server that the request came through
}

// PutTokenRolesRequest replaces the roles of an API token without changing its secret. A token
// without roles has the access that it was created with: the admin API, or MCP only.
type PutTokenRolesRequest struct {
	WriteOptions
	Name       string `cbor:"10,keyasint" json:"-" path:"name" schema:"pattern=^[a-z0-9][a-z0-9-]{0,62}$"`
	TokenRoles `body:"json"`
}

// TokenRoles is the body of [PutTokenRolesRequest].
type TokenRoles struct {
	// If empty, the token reverts to its original access: the admin API, or MCP only.
	Roles []HeldRole `cbor:"11,keyasint,omitempty" json:"roles" schema:"optional maxItems=16"`
}

func (*AccessRequest) About() Resource          { return some(record.PatternAll) }
func (*ChangeAccessRequest) About() Resource    { return some(record.PatternAll) }
func (*WhoRequest) About() Resource             { return cluster }
func (*WhoAmIRequest) About() Resource          { return own }
func (*ReviewRequest) About() Resource          { return cluster }
func (r *PutTokenRolesRequest) About() Resource { return one(record.PatternToken, r.Name) }

func (r *ExplainRequest) About() Resource {
	if r.As == nil {
		return own
	}
	return cluster
}

// maxRereads limits how often Access restarts because the rules changed between two pages.
const maxRereads = 5

// Access returns a consistent snapshot of all access rules that the caller is allowed to see.
func (c *Client) Access(ctx context.Context, r *AccessRequest) (Access, Info, error) {
	for again := 0; ; again++ {
		all, info, err := c.accessPages(ctx, *r)
		if fault.Of(err) != fault.Precondition || again == maxRereads {
			return all, info, err
		}
	}
}

func (c *Client) accessPages(ctx context.Context, r AccessRequest) (all Access, info Info, err error) {
	for {
		page, info, err := call[Access](ctx, c, &r)
		if err != nil {
			return Access{}, info, err
		}
		page.Roles, page.Grants, page.Blocks = append(all.Roles, page.Roles...), append(all.Grants, page.Grants...), append(all.Blocks, page.Blocks...)
		page.Holders = append(all.Holders, page.Holders...)
		if all = page; all.Next == "" {
			return all, info, nil
		}
		r.After = all.Next
	}
}
