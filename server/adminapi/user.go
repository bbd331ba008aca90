package adminapi

import "github.com/mcpraft/mcpraft/fsm/record"

// Names maps the users and clients in a response to the text that people see. Its keys have the forms
// user:ISSUER#SUBJECT, client:ID and, for a group that rules name by its externalId, group:ISSUER#ID. It has
// only the names that the caller is allowed to read.
type Names map[string]string

// User returns the name of a user, or "".
func (n Names) User(p Principal) string { return n["user:"+p.String()] }

// Client returns the name and ID of a client, or only its ID.
func (n Names) Client(id string) string {
	if name := n["client:"+id]; name != "" {
		return name
	}
	return id
}

// Values of User.State.
const (
	UserActive     = "active"
	UserBlocked    = "blocked"
	UserOffboarded = "offboarded" // blocked until a command names the user, with all tokens revoked
	UserRejected   = "rejected"   // by the identity provider, and not signed in since
	UserUnknown    = "unknown"    // never seen, or a named user without a token

	UserDeactivated   = "deactivated"   // or deleted, by the identity provider through SCIM
	UserUnprovisioned = "unprovisioned" // the issuer provisions users, and has no record of this user
)

// A User is a person or service that an identity provider has authenticated, or a named user. A named user has
// the issuer mcpraft, and API tokens that were created for that name.
type User struct {
	User          Principal `json:"user"`
	Name          string    `json:"name,omitempty"` // chosen by the user
	Username      string    `json:"username,omitempty"`
	Email         string    `json:"email,omitempty"`
	EmailVerified bool      `json:"email_verified,omitzero"`
	OwnsEmail     bool      `json:"owns_email,omitzero"` // grants to the address apply to the user
	Groups        []string  `json:"groups,omitempty"`    // the groups in the user's newest token, or in the SCIM directory
	State         string    `json:"state" enum:"active,blocked,offboarded,rejected,unknown,deactivated,unprovisioned"`
	FirstSeen     Time      `json:"first_seen,omitzero" clock:"log"`
	LastSeen      Time      `json:"last_seen,omitzero" clock:"log"` // up to an hour behind
	SignedOut     Time      `json:"signed_out,omitzero" clock:"log"`
	Revoked       Time      `json:"revoked,omitzero" clock:"log"`

	// All groups whose restrictions apply to the user, if `groups` lacks any. Lists omit it.
	RestrictingGroups []string `json:"restricting_groups,omitempty"`

	Provisioning *Provisioning `json:"provisioning,omitempty"` // nil unless the issuer uses SCIM, or has deactivated the user
}

// UserCutoffs is the record in the audit event of a sign-out.
type UserCutoffs struct {
	SignedOut Time `json:"signed_out,omitzero" clock:"log"`
	Revoked   Time `json:"revoked,omitzero" clock:"log"`
}

// A UserProfile describes what a user holds. It omits what the caller is not allowed to list.
type UserProfile struct {
	User
	Issuer      string       `json:"issuer_name,omitempty"`
	Block       *Block       `json:"block,omitempty"`
	EmailOwner  *Principal   `json:"email_owner,omitempty"` // another user, who presented the address first
	Roles       []Holder     `json:"roles"`                 // with the stored groups, and without a client or scopes
	SignIns     []SignIn     `json:"sign_ins"`
	Tokens      []Token      `json:"tokens"` // that act as the user, or that the user created; at most 1000
	Connections []Connection `json:"connections"`
	Problems    []AuditRow   `json:"problems"` // the latest 10 tool calls that did not succeed, within 24 hours

	Processes []UserProcess  `json:"processes,omitempty"`
	Homes     []UserHome     `json:"homes,omitempty"`
	Resources []UserResource `json:"resources,omitempty"` // what the user holds besides the other lists

	// Remarks name the configured claims in which the provider has sent no value for the user, with the remedy.
	Remarks []string `json:"remarks,omitempty"`

	// Incomplete has, for each of the lists that can lack items, the reasons. Its keys are JSON field names.
	Incomplete map[string][]string `json:"incomplete,omitempty"`
}

// A UserProcess is a process of a stdio server that runs for one user.
type UserProcess struct {
	Upstream string `json:"upstream"`
	Node     string `json:"node"`
}

// A UserHome is the directory with a user's files at a stdio server.
type UserHome struct {
	Upstream string `json:"upstream"`
	Node     string `json:"node"`
	Discard  string `json:"discard"` // the command that deletes the user's homes
}

// A UserResource counts one kind of thing that the cluster stores for a user.
type UserResource struct {
	Name     string `json:"name"` // a plural noun, such as MCP sessions
	Count    uint64 `json:"count"`
	Retained string `json:"retained,omitempty"` // why an offboarding does not remove them
}

// UsersRequest lists users, sorted by name.
type UsersRequest struct {
	ReadOptions

	// Words that the name, username, email address or subject must contain, in any case.
	Query string `cbor:"10,keyasint,omitempty" query:"q" schema:"maxLength=512"`

	After string `cbor:"11,keyasint,omitempty" query:"after"`                                             // pass `next` from the previous page
	Limit uint64 `cbor:"12,keyasint,omitempty" query:"limit" schema:"minimum=1 maximum=1000 default=100"` // 1 to 1000; 0 means 100
}

// UserRequest reads a UserProfile.
type UserRequest struct {
	ReadOptions
	User string `cbor:"10,keyasint" query:"user" schema:"required"` // an ID (`ISSUER#SUBJECT`), an email address or a name
}

// An OffboardSpec names the user to offboard.
type OffboardSpec struct {
	User   string `cbor:"10,keyasint" json:"user"` // ISSUER#SUBJECT, a verified address, or the name of a named user
	Reason string `cbor:"11,keyasint,omitempty" json:"reason,omitempty"`
	DryRun bool   `cbor:"12,keyasint,omitempty" json:"dry_run,omitempty"`

	// Offboard even an unknown ID, the caller or the last administrator.
	Force bool `cbor:"13,keyasint,omitempty" json:"force,omitempty"`
}

// OffboardRequest blocks a user, ends all of the user's credentials, and removes what the user holds.
// Repeating it resumes an unfinished cleanup.
type OffboardRequest struct {
	WriteOptions
	OffboardSpec `body:"json"`
}

// Offboarded lists what an [OffboardRequest] removed or, in a dry run, would remove.
type Offboarded struct {
	User        Principal `json:"user"`
	DryRun      bool      `json:"dry_run,omitzero"`
	SignIns     uint64    `json:"sign_ins"`
	Sessions    uint64    `json:"sessions"`
	Tasks       uint64    `json:"tasks"`
	Approvals   uint64    `json:"approvals"`
	Grants      []string  `json:"grants"`      // as ROLE to SUBJECT
	Tokens      []string  `json:"tokens"`      // that act as the user
	Connections []string  `json:"connections"` // the credentials at which the user has an account

	// The API tokens that the user created for others. They remain, and the block stops them.
	Stopped []string `json:"stopped_tokens"`

	Processes []UserProcess  `json:"processes,omitempty"` // the nodes stop them
	Homes     []UserHome     `json:"homes,omitempty"`     // they remain
	Retained  []UserResource `json:"retained,omitempty"`  // what else remains

	Managed    []string `json:"managed"`    // objects that remain, because files declare them
	Unfinished []string `json:"unfinished"` // why parts of the cleanup failed; the user has no access either way

	// Warnings names what can still act as the user, and what other users lose, each with a next step.
	Warnings []string `json:"warnings,omitempty"`
}

// A ReleaseSpec names the email address to take from its owner.
type ReleaseSpec struct {
	Address string `cbor:"10,keyasint" json:"address"` // ADDRESS or email:ISSUER#ADDRESS
	DryRun  bool   `cbor:"11,keyasint,omitempty" json:"dry_run,omitempty"`
}

// ReleaseAddressRequest lets another user own an email address.
type ReleaseAddressRequest struct {
	WriteOptions
	ReleaseSpec `body:"json"`
}

// ReleasedAddress is the result of [ReleaseAddressRequest].
type ReleasedAddress struct {
	Address string     `json:"address"`
	DryRun  bool       `json:"dry_run,omitzero"`
	From    Principal  `json:"from"`
	To      *Principal `json:"to,omitempty"` // the latest other user who presented it; if nil, the next user owns it
	Rules   []string   `json:"rules"`        // that will apply to the new owner

	// Removed is set if the address is also the user's ID. It lists what the former user held.
	Removed *Offboarded `json:"removed,omitempty"`
}

// DisconnectUserRequest removes all of a user's connections, also those that no upstream uses.
type DisconnectUserRequest struct {
	WriteOptions

	// The user, as `ISSUER#NAME`, `token/NAME` or a verified email address.
	User string `cbor:"10,keyasint" query:"user" schema:"required"`
}

func (*UsersRequest) About() Resource          { return cluster }
func (*UserRequest) About() Resource           { return cluster }
func (*OffboardRequest) About() Resource       { return cluster }
func (*ReleaseAddressRequest) About() Resource { return cluster }
func (*DisconnectUserRequest) About() Resource { return some(record.PatternUpstream) }
