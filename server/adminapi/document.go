package adminapi

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/text/notation"
)

// A Document declares one configuration object.
type Document struct {
	Kind string `json:"kind"`
	Name string `json:"name,omitempty"`

	// Spec follows the schema that `mcpraft apply --schema` prints for the kind.
	Spec json.RawMessage `json:"spec" schema:"object"`

	// The secret of a credential, or the URL of an upstream. Nodes do not resolve `value_file` or similar
	// references for a request.
	Secret string `json:"secret,omitempty"`

	Source string `json:"source,omitempty"` // such as "cluster.yaml, line 12"; for error messages
}

// A Naming describes how the documents of a kind identify their objects.
type Naming int

const (
	Named       Naming = iota // by the document's name
	NamedBySpec               // by fields of the spec; a name is allowed, as a label that is not stored
	Singleton                 // a cluster has one object, and the document has no name
)

// A DocumentKind describes the documents of one kind.
type DocumentKind struct {
	Name     string
	Summary  string
	Naming   Naming
	Required []string   // keys that the spec must have, because no default would be safe
	New      func() any // returns a pointer to an empty spec
}

func newSpec[T any]() any { return new(T) }

// DocumentKinds returns all kinds, in the order in which an apply writes them.
func DocumentKinds() []DocumentKind {
	kinds := []DocumentKind{
		{record.KindCredential, "A secret or a login with which the cluster authenticates to upstreams.", Named, []string{"kind"}, newSpec[CredentialDocument]},
		{record.KindUpstream, "An MCP server.", Named, nil, newSpec[UpstreamDocument]},
		{record.KindVirtual, "A server that is composed of items from upstreams.", Named, []string{"items"}, newSpec[VirtualSpec]},
		{record.KindToken, "An API token, declared by the hash from mcpraft token create --offline.", Named, nil, newSpec[TokenDocument]},
		{record.KindAccess, "The access mode.", Singleton, []string{"mode"}, newSpec[AccessSettings]},
		{record.KindRole, "A set of permissions on resources.", Named, []string{"permissions", "resources"}, newSpec[RoleDocument]},
		{record.KindGrant, "The assignment of a role to a subject.", NamedBySpec, []string{"subject", "role"}, newSpec[GrantSpec]},
		{record.KindBlock, "A user or client that is denied all access.", NamedBySpec, []string{"subject"}, newSpec[BlockSpec]},
		{record.KindLimit, "A rate limit or quota.", Named, []string{"limit", "window"}, newSpec[LimitSpec]},
		{record.KindHiddenTools, "The tools that no client can list or call.", Singleton, []string{"rules"}, newSpec[HiddenToolsDocument]},
		{record.KindFirewall, "The addresses that can connect.", Singleton, []string{"default"}, newSpec[FirewallSpec]},
		{record.KindAudit, "What the audit log records, and for how long.", Singleton, []string{"calls"}, newSpec[AuditSettings]},
		{record.KindSessions, "The lifetime and number of sessions.", Singleton, nil, newSpec[SessionSettings]},
	}
	for _, k := range record.Kinds {
		kinds = append(kinds, DocumentKind{Name: k.Name, Summary: k.Summary, New: func() any { return k.New() }})
	}
	return kinds
}

// A SecretSpec is a spec that can refer to a secret in a file or an environment variable.
type SecretSpec interface {
	// SecretSource returns the references, which are empty if unset. field is the common prefix of
	// their keys, which end in _file and _env.
	SecretSource() (field, file, env string)
}

// An UpstreamDocument is the spec of an upstream. Unlike in a PutUpstreamRequest, an omitted field
// has its default value. The transport defaults to the one that the URL or the command implies.
type UpstreamDocument struct {
	UpstreamSpec

	// The file from which mcpraft apply reads a URL that contains a key.
	URLFile string `json:"url_file,omitempty" title:"URL file" impact:"unknown"`

	// The environment variable from which mcpraft apply reads a URL that contains a key.
	URLEnv string `json:"url_env,omitempty" title:"URL variable" impact:"unknown"`

	// Clients cannot use a disabled server.
	//
	// It replaces the field of UpstreamSpec. If it is nil, an upstream that a command has disabled stays disabled.
	Disabled *bool `json:"disabled,omitempty" title:"Disabled" impact:"known"`
}

// A CredentialDocument is the spec of a credential.
type CredentialDocument struct {
	CredentialSpec

	// The file from which mcpraft apply reads the secret.
	ValueFile string `json:"value_file,omitempty" title:"Secret file"`

	// The environment variable from which mcpraft apply reads the secret.
	ValueEnv string `json:"value_env,omitempty" title:"Secret variable"`

	// Use the secret that the cluster already stores.
	KeepSecret bool `json:"keep_secret,omitempty" title:"Keep the stored secret"`
}

// SecretSource implements SecretSpec.
func (d *UpstreamDocument) SecretSource() (field, file, env string) {
	return "url", d.URLFile, d.URLEnv
}

// SecretSource implements SecretSpec.
func (d *CredentialDocument) SecretSource() (field, file, env string) {
	return "value", d.ValueFile, d.ValueEnv
}

// TokenHashPrefix starts TokenDocument.Hash.
const TokenHashPrefix = "sha256:"

// A TokenDocument is the spec of an API token. Its other fields are as in TokenSpec.
type TokenDocument struct {
	// The hash that mcpraft token create --offline prints.
	//
	// It is TokenHashPrefix and the SHA-256 of the token's text, in hex.
	Hash string `json:"hash,omitempty" title:"Token hash" schema:"secret" impact:"known"`

	// Use the secret that the cluster already stores.
	KeepSecret bool `json:"keep_secret,omitempty" title:"Keep the stored secret" impact:"known"`

	// Let a new hash reach the existing files of the token's user.
	HandOver bool `json:"hand_over,omitempty" since:"9" title:"Hand over existing files" impact:"known"`

	// The ID of the homes to hand over, if several holders of the user's ID have homes.
	Home string `json:"home,omitempty" since:"9" title:"Home to hand over" impact:"known"`

	// At most 366 days from now.
	Expires Time `json:"expires,omitzero" title:"Expires" impact:"unknown"`

	// The identity of the token's holder; empty means a user with the token's name.
	//
	// The issuer defaults to mcpraft in a cluster without an identity provider.
	User *Principal `json:"user,omitempty" title:"User" impact:"known"`

	// The client that access rules and rate limits see.
	ClientID string `json:"client_id,omitempty" title:"Client ID" impact:"unknown"`

	// Allow full access, including the admin API.
	Admin bool `json:"admin,omitempty" title:"Administrator" impact:"known"`

	// Up to 32 scopes, which grants can require.
	Scopes []string `json:"scopes,omitempty" title:"Scopes" impact:"unknown"`

	// The token's only permissions, instead of administrator access.
	Roles []HeldRole `json:"roles,omitempty" title:"Roles" impact:"known"`

	// Empty means the cluster's session setting.
	Sessions string `json:"sessions,omitempty" title:"Session storage" enum:"memory,node,replicated" impact:"unknown"`
}

// A RoleDocument is a RoleSpec without its name.
type RoleDocument struct {
	Description string `json:"description,omitempty" title:"Description" impact:"known"`

	// Names such as tools.call or upstreams.put, optionally with * at one end.
	Permissions []string `json:"permissions" title:"Permissions" impact:"known"`

	// Patterns such as server/crm or tool/crm/search_*; a leading ! makes an exception.
	Resources []string `json:"resources" title:"Resources" impact:"known"`

	// A CEL expression; empty means that the role always applies.
	When string `json:"when,omitempty" title:"Condition" impact:"known"`
}

// A HiddenToolsDocument is the spec of the hidden tools. The last rule that matches a tool applies.
type HiddenToolsDocument struct {
	// The last rule that matches a tool applies.
	Rules []HidingRule `json:"rules" title:"Rules" impact:"known"`
}

// A HidingRule hides tools, or shows tools that an earlier rule hides.
type HidingRule struct {
	// A pattern such as tool/crm/delete_*.
	//
	// It can also be a tool name at /mcp.
	Of string `json:"of" title:"Tools"`

	// Show tools that an earlier rule hides.
	Show bool `json:"show,omitempty" title:"Show"`
}

// DocumentKindNames returns the names of DocumentKinds, sorted.
func DocumentKindNames() (names []string) {
	for _, k := range DocumentKinds() {
		names = append(names, k.Name)
	}
	slices.Sort(names)
	return names
}

// SuggestKind returns a hint for an unknown kind.
func SuggestKind(name string) string {
	if near := notation.Nearest(name, DocumentKindNames()); near != "" {
		return "did you mean " + near + "?"
	}
	return "valid kinds: " + strings.Join(DocumentKindNames(), ", ")
}
