package adminapi

import (
	"encoding/json"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// Limits on an [ApplyRequest]. A larger apply is rejected, because splitting it would not be atomic.
const (
	MaxApplyBytes   = 8 << 20 // of the request body
	MaxApplyChanges = 10_000
)

// DefaultOwner is the owner of the objects of an apply that names none.
const DefaultOwner = "default"

// DetailOwner is the detail of an error that names the owner of an object.
const DetailOwner = "owner"

// DetailConcurrent is a detail of the conflict with a concurrent change. Its value is true.
const DetailConcurrent = "concurrent"

// An ApplySpec is the body of [ApplyRequest].
type ApplySpec struct {
	Documents  []Document `json:"documents,omitempty"`
	Owner      string     `json:"owner,omitempty" schema:"default=default"` // "" means DefaultOwner
	Prune      bool       `json:"prune,omitempty"`                          // remove the owner's objects that no document declares; requires Owner
	Adopt      bool       `json:"adopt,omitempty"`                          // take over objects that have no owner or another owner
	AllowEmpty bool       `json:"allow_empty,omitempty"`                    // allow pruning all of the owner's objects
	Force      bool       `json:"force,omitempty"`                          // allow a lockout, a reference to a missing server, disconnecting accounts, moving credentials, and new names with stray spaces
	DryRun     bool       `json:"dry_run,omitempty"`                        // return the plan without applying it
	Plan       string     `json:"plan,omitempty"`                           // fail unless the plan has this digest

	// Resume applies the nodes' state directory in place of Documents. It reverts drift, and ends the pause that
	// follows a restore. It requires the admin role.
	Resume bool `json:"resume,omitempty"`

	// Patch makes the spec of each document a JSON merge patch of the stored object, except for a grant or a
	// block, which is replaced. No owner changes, and an object that has an owner needs Force.
	Patch bool `json:"patch,omitempty"`

	// In a dry run, the window for [Plan.Impact], which ends now, such as `720h`. Requires `usage.read` and
	// `users.read`.
	Impact Duration `json:"impact,omitzero"`
}

// ApplyRequest makes the configuration match documents, atomically. It needs no permission of its
// own. Each change is authorized like the equivalent single operation.
type ApplyRequest struct {
	WriteOptions
	ApplySpec `body:"json"`
}

// A Plan is the response to [ApplyRequest].
type Plan struct {
	Digest    string          `json:"digest"`
	Owner     string          `json:"owner"`
	Changes   []PlannedChange `json:"changes"` // removals first
	Unchanged int             `json:"unchanged"`
	Conflicts []string        `json:"conflicts,omitempty"` // in a dry run, up to 50 reasons for which an apply needs `adopt`
	Warnings  []string        `json:"warnings,omitempty"`
	Applied   bool            `json:"applied"` // false for a dry run, and if there was nothing to write

	// Consequences lists what the plan would destroy or weaken. It does not affect Digest.
	Consequences []Consequence `json:"consequences,omitempty"`

	Impact *Impact `json:"impact,omitempty"` // does not affect Digest
}

// Values of [PlannedChange.Action].
const (
	PlanCreate  = "create"
	PlanUpdate  = "update"
	PlanRemove  = "remove"
	PlanAdopt   = "adopt"   // only the owner changes
	PlanRelease = "release" // a singleton loses its owner and retains its value
)

// A PlannedChange is the change to one object. It contains no secret.
type PlannedChange struct {
	Action        string          `json:"action" enum:"create,update,remove,adopt,release"` // `adopt` and `release` change only the owner
	Kind          string          `json:"kind"`
	Name          string          `json:"name,omitempty"`
	Before        json.RawMessage `json:"before,omitempty" schema:"object"` // the spec, as in an export
	After         json.RawMessage `json:"after,omitempty" schema:"object"`
	SecretChanged bool            `json:"secret_changed,omitempty"`
	Drift         bool            `json:"drift,omitempty"`        // it reverts a forced change
	FormerOwner   string          `json:"former_owner,omitempty"` // set if the object is taken from another owner

	// SwitchesBefore and SwitchesAfter are set if an upstream's [Upstream.URLSwitches] change.
	SwitchesBefore []string `json:"url_switches_before,omitempty"`
	SwitchesAfter  []string `json:"url_switches_after,omitempty"`
}

// ExportRequest reads the configuration that the caller is allowed to see, at one log index.
type ExportRequest struct {
	ReadOptions
	Kind  string `query:"kind"`  // return only this kind
	Owner string `query:"owner"` // only the objects of this owner
}

// An Export is the response to [ExportRequest].
type Export struct {
	Documents []Document `json:"documents"`
	Omitted   []string   `json:"omitted,omitempty"` // kinds of which the caller is not allowed to see all objects
}

// OwnersRequest lists the owned objects that the caller is allowed to see.
type OwnersRequest struct{ ReadOptions }

// Owners is the response to [OwnersRequest].
type Owners struct {
	Objects          []OwnedObject `json:"objects"`
	DirectoryApplied Time          `json:"directory_applied,omitzero" clock:"log"` // when the state directory was last applied
}

// An OwnedObject is an object that an owner's files declare.
type OwnedObject struct {
	Kind    string     `json:"kind"`
	Name    string     `json:"name,omitempty"`
	Owner   string     `json:"owner"`
	DriftBy *Principal `json:"drift_by,omitempty"` // the user who last forced a change since the object was applied

	// The time of the latest forced change since the object was applied.
	DriftAt Time `json:"drift_at,omitzero" clock:"log"`
}

// OwnedObjectOf converts a stored ownership to its API form.
func OwnedObjectOf(o *record.Ownership) OwnedObject {
	return OwnedObject{Kind: o.Object.Kind, Name: o.Object.Name, Owner: o.Owner, DriftBy: optionalUser(o.DriftBy), DriftAt: TimeAt(o.DriftAt)}
}

func (*ApplyRequest) About() Resource  { return own }
func (*ExportRequest) About() Resource { return own }
func (*OwnersRequest) About() Resource { return own }

// options makes a dry run a read, which the client can retry on any node.
func (r *ApplyRequest) options() (*ReadOptions, *WriteOptions) {
	if r.DryRun {
		return new(ReadOptions), nil
	}
	return nil, &r.WriteOptions
}
