package record

import (
	"fmt"
	"math"
	"slices"
	"strings"
)

// Limits on access rules.
const (
	MaxRolePermissions = 64
	MaxRoleResources   = 256
	MaxWhen            = 2 << 10
	MaxHeldOn          = 16
)

// A Role is a set of permissions. Roles are additive: a user with two roles is allowed to do
// whatever either role allows.
type Role struct {
	Name        string   `cbor:"1,keyasint" merge:"rewound"`
	Permissions []string `cbor:"2,keyasint" merge:"merged"`           // see Permits
	Resources   []string `cbor:"3,keyasint" merge:"merged"`           // see ParseResource; a "!" prefix excludes from this role only
	When        string   `cbor:"4,keyasint,omitempty" merge:"merged"` // CEL condition; opaque to the state machine
	Description string   `cbor:"5,keyasint,omitempty" merge:"rewound"`
	Created     LogTime  `cbor:"6,keyasint,omitempty" merge:"rewound"` // set when applied
	Updated     LogTime  `cbor:"7,keyasint,omitempty" merge:"rewound"` // set when applied
	Revision    uint64   `cbor:"8,keyasint,omitempty" merge:"rewound"` // set when applied
}

// Permissions for MCP clients. All other permissions are names of admin API operations.
const (
	MayCallTools     = "tools.call"
	MayGetPrompts    = "prompts.get"
	MayReadResources = "resources.read"
)

// MayReadUsers is the permission to see users' names and addresses. It does not match *.list or *.show.
const MayReadUsers = "users.read"

// MayReadUsage is the permission to see totals of calls.
const MayReadUsage = "usage.read"

// Names of the built-in roles, which exist in every cluster and cannot be changed.
const (
	RoleAdmin   = "admin"
	RoleAuditor = "auditor"
	RoleViewer  = "viewer"
	RoleMetrics = "metrics"
	RoleUser    = "user"
)

// BuiltInRoles returns the roles that exist in every cluster.
func BuiltInRoles() []Role {
	everything := []string{string(PatternAll)}
	// Not *.show, because logs and profiles reveal more about a node than the cluster's status.
	looks := []string{
		"*.list", "*.status", "status", "digest", "workers", "registry.whereis", "sessions.settings", "upstreams.logs", "pitr.gaps", "pitr.labels", "limits.usage",
		"access.show", "backups.show", "credentials.show", "firewall.show", "leader.show", "limits.show", "me.show", "metrics.show", "pitr.show", "sessions.show", "tasks.get", "tokens.show", "upstreams.show", "virtuals.show",
	}
	for _, k := range Kinds {
		looks = append(looks, k.Plural+".show")
	}
	return []Role{
		{Name: RoleAdmin, Permissions: []string{"*"}, Resources: everything, Description: "full access"},
		{Name: RoleAuditor, Permissions: slices.Concat(looks, []string{"access.explain", "access.who", "access.review", "pitr.timeline", "pitr.plan", "metrics", "audit.read", "audit.row", "audit.verify", "audit.hash", "audit.settings", "audit.sinks", "logs.show", "keys.show", MayReadUsers, MayReadUsage}), Resources: everything, Description: "read-only access to everything, including access rules and the audit log"},
		{Name: RoleViewer, Permissions: slices.Concat(looks, []string{"metrics"}), Resources: everything, Description: "read-only access to the status, configuration, sessions and server logs"},
		{Name: RoleMetrics, Permissions: []string{"metrics", "status"}, Resources: everything, Description: "read access to metrics, for example for Prometheus"},
		{Name: RoleUser, Permissions: []string{MayCallTools, MayGetPrompts, MayReadResources}, Resources: everything, Description: "use of tools, prompts and resources"},
	}
}

// RoleApprover is the name of a built-in role that a stored role can replace, because clusters had
// roles of that name before it was built in. BuiltInRoles and IsBuiltIn exclude it.
const RoleApprover = "approver"

// BuiltInApprover returns the role RoleApprover of a cluster that stores no role of that name.
func BuiltInApprover() Role {
	return Role{
		Name: RoleApprover, Permissions: []string{"approvals.list", "approvals.get", "approvals.decide"}, Resources: []string{string(PatternAll)},
		Description: "reading and deciding the calls that wait for approval",
	}
}

// IsBuiltIn reports whether role is the name of a built-in role.
func IsBuiltIn(role string) bool {
	switch role {
	case RoleAdmin, RoleAuditor, RoleViewer, RoleMetrics, RoleUser:
		return true
	}
	return false
}

// Permits reports whether a role's permission covers the named operation. A permission is an exact
// name, or has a wildcard at its start or end.
func Permits(permission, operation string) bool {
	if rest, ok := strings.CutSuffix(permission, "*"); ok {
		return strings.HasPrefix(operation, rest)
	}
	if rest, ok := strings.CutPrefix(permission, "*"); ok {
		return strings.HasSuffix(operation, rest)
	}
	return permission == operation
}

// Validate reports every error in r.
func (r *Role) Validate() error {
	p := problems{noun: "role"}
	p.name("name", r.Name, MaxName)
	if IsBuiltIn(r.Name) {
		p.add("name", "%s is a built-in role and cannot be changed: choose another name", r.Name)
	}
	p.title("description", r.Description)
	p.prose("when", r.When, MaxWhen)
	p.count("permissions", len(r.Permissions), MaxRolePermissions)
	for i, permission := range r.Permissions[:min(len(r.Permissions), MaxRolePermissions)] {
		if !isPermission(permission) {
			p.add(fmt.Sprintf("permissions[%d]", i), "%.80q is not a valid permission: use a name such as tools.call, with * only at the start or end", permission)
		}
	}
	p.count("resources", len(r.Resources), MaxRoleResources)
	allows := false
	for i, text := range r.Resources[:min(len(r.Resources), MaxRoleResources)] {
		text, not := strings.CutPrefix(text, "!")
		allows = allows || !not
		if _, err := ParseResource(text); err != nil {
			p.add(fmt.Sprintf("resources[%d]", i), "%v", err)
		}
	}
	if len(r.Resources) > 0 && !allows {
		p.add("resources", "must not contain only exclusions: add a resource that the role applies to, such as server/crm")
	}
	applied := *r
	applied.Created, applied.Updated, applied.Revision = math.MaxUint64, math.MaxUint64, math.MaxUint64
	p.size("resources", &applied)
	return p.err()
}

func isPermission(text string) bool {
	if text == "*" {
		return true
	}
	name := strings.TrimPrefix(text, "*")
	if name == text {
		name = strings.TrimSuffix(text, "*")
	}
	return name != "" && len(text) <= MaxName && !strings.ContainsFunc(name, func(r rune) bool { return (r < 'a' || r > 'z') && r != '_' && r != '.' })
}

// count checks that n is between 1 and limit.
func (p *problems) count(field string, n, limit int) {
	switch {
	case n == 0:
		p.add(field, "are missing")
	case n > limit:
		p.add(field, "%d entries exceed the limit of %d", n, limit)
	}
}

// A HeldRole is a role assignment, optionally restricted to some of the role's resources.
type HeldRole struct {
	Role string   `cbor:"1,keyasint" merge:"merged"`
	On   []string `cbor:"2,keyasint,omitempty" merge:"merged"` // see ParseResource; empty means all of the role's resources

	// BuiltIn is set if an API token was given the built-in RoleApprover. A token can outlast a stored
	// role of that name, and must not gain the built-in role then.
	BuiltIn bool `cbor:"3,keyasint,omitempty" merge:"merged"`
}

// checkHeldRole validates h, using field as the prefix of its field names.
func (p *problems) checkHeldRole(field string, h *HeldRole) {
	p.name(field+"role", h.Role, MaxName)
	p.checkOn(field+"on", h.On)
}

func (p *problems) checkOn(field string, on []string) {
	if len(on) > MaxHeldOn {
		p.add(field, "%d entries exceed the limit of %d: create a separate role to cover more resources", len(on), MaxHeldOn)
		return
	}
	for _, text := range on {
		if _, err := ParseResource(text); err != nil {
			p.add(field, "%v", err)
		}
	}
}

// IsScope reports whether s is an RFC 6749 scope-token, which can appear in a challenge without
// escaping.
func IsScope(s string) bool {
	return s != "" && !strings.ContainsFunc(s, func(r rune) bool { return r <= ' ' || r >= 0x7f || r == '"' || r == '\\' })
}

// A Block denies all access to a user or client, overriding any other rule.
type Block struct {
	Subject  string    `cbor:"1,keyasint" merge:"rewound"` // a user, email or client Subject
	Reason   string    `cbor:"2,keyasint,omitempty" merge:"rewound"`
	Until    LogTime   `cbor:"3,keyasint,omitempty" merge:"merged"`  // 0 means until the block is removed
	By       Principal `cbor:"4,keyasint" merge:"rewound"`           // set when applied
	At       LogTime   `cbor:"5,keyasint,omitempty" merge:"rewound"` // set when applied
	Revision uint64    `cbor:"6,keyasint,omitempty" merge:"rewound"` // set when applied
	Kind     BlockKind `cbor:"7,keyasint,omitempty" merge:"merged"`
}

// A BlockKind distinguishes the state of an offboarded user from a rule. It is 0 in a block that was
// stored below cluster version 5.
type BlockKind uint8

const (
	BlockRule        BlockKind = 1 // files and commands can replace or remove it
	BlockOffboarding BlockKind = 2 // only a command that names the user can remove it, and nothing replaces it
)

// OffboardingReason is the default Reason of an offboarding.
const OffboardingReason = "offboarded"

// Validate reports every error in b.
func (b *Block) Validate() error {
	p := problems{noun: "block"}
	s, err := ParseSubject(b.Subject)
	switch {
	case err != nil:
		p.add("subject", "%v", err)
	case s.Kind != SubjectUser && s.Kind != SubjectEmail && s.Kind != SubjectClient:
		p.add("subject", "%.80q is not a single user or client: to remove a group's access, revoke its grants", b.Subject)
	case s.Issuer == NodeIssuer:
		p.add("subject", "%.80q is a node of this cluster: remove it with mcpraft cluster remove", b.Subject)
	}
	p.title("reason", b.Reason)
	if b.Kind > BlockOffboarding || b.Kind == BlockOffboarding && (b.Until != 0 || s.Kind != SubjectUser) {
		p.add("kind", "must be a rule, or a permanent offboarding of one user")
	}
	return p.err()
}

// An AccessMode determines how MCP requests that no role allows are handled.
type AccessMode uint8

const (
	AccessOpen    AccessMode = 0 // roles are not checked; authenticated callers can use everything
	AccessObserve AccessMode = 1 // the requests are allowed and recorded
	AccessEnforce AccessMode = 2 // the requests are denied
)

var accessModes = []string{"open", "observe", "enforce"}

func (m AccessMode) String() string {
	if int(m) < len(accessModes) {
		return accessModes[m]
	}
	return fmt.Sprintf("mode %d", uint8(m))
}

// ParseAccessMode parses the name of an AccessMode.
func ParseAccessMode(text string) (AccessMode, error) {
	if i := slices.Index(accessModes, text); i >= 0 {
		return AccessMode(i), nil
	}
	return 0, fmt.Errorf("%.40q is not a valid access mode: use %s", text, strings.Join(accessModes, ", "))
}

// Bounds on AccessSettings.MaxStaleness, in milliseconds. Even a node in contact with the leader
// can be up to a second behind.
const (
	MinAccessStaleness = 2 * 1000
	MaxAccessStaleness = 24 * 3600 * 1000
)

// DefaultAccessStaleness replaces an AccessSettings.MaxStaleness of 0, in milliseconds.
const DefaultAccessStaleness = 5 * 60 * 1000

// AccessSettings controls how access rules are enforced.
type AccessSettings struct {
	Mode         AccessMode `cbor:"1,keyasint,omitempty" merge:"merged"`
	Disclose     bool       `cbor:"2,keyasint,omitempty" merge:"merged"` // report denials as such instead of as not found
	MaxStaleness uint64     `cbor:"3,keyasint,omitempty" merge:"merged"` // in ms; deny after this long without leader contact; see InEffect for 0
}

// WithDefaults returns s with the default in place of a MaxStaleness of 0.
func (s AccessSettings) WithDefaults() AccessSettings {
	if s.MaxStaleness == 0 {
		s.MaxStaleness = DefaultAccessStaleness
	}
	return s
}

// InEffect returns s as it applies to a stored state at clusterVersion. Below version 8, a MaxStaleness
// of 0 means no limit.
func (s AccessSettings) InEffect(clusterVersion uint32) AccessSettings {
	if clusterVersion < 8 {
		return s
	}
	return s.WithDefaults()
}

// Validate reports every error in s.
func (s *AccessSettings) Validate() error {
	p := problems{noun: "access settings"}
	if int(s.Mode) >= len(accessModes) {
		p.add("mode", "unknown value %d", s.Mode)
	}
	if s.MaxStaleness != 0 && (s.MaxStaleness < MinAccessStaleness || s.MaxStaleness > MaxAccessStaleness) {
		p.add("max_staleness", "must be from 2s to 24h, not %d ms", s.MaxStaleness)
	}
	return p.err()
}

// Validate reports every error in a.
func (a *Access) Validate() error { return a.Settings.Validate() }

// An Access holds the settings, counts and revision of the access rules as a whole. The record does
// not exist until the rules are first changed.
type Access struct {
	Settings AccessSettings `cbor:"1,keyasint" merge:"merged"`
	Roles    uint64         `cbor:"2,keyasint,omitempty" merge:"rewound"` // number of roles
	Grants   uint64         `cbor:"3,keyasint,omitempty" merge:"rewound"`
	Blocks   uint64         `cbor:"4,keyasint,omitempty" merge:"rewound"`
	Revision uint64         `cbor:"5,keyasint,omitempty" merge:"rewound"` // revision of the latest change to any rule
}
