package adminapi

// ProvisioningDeleted is the Provisioning.State of a deleted user, who is denied like a deactivated user.
const ProvisioningDeleted = "deleted"

// Values of GroupSource.Source.
const (
	GroupFromDirectory = "directory" // SCIM
	GroupFromToken     = "token"     // a claim of the user's newest token
	GroupFromRequest   = "request"   // Somebody.Groups
)

// Provisioning is what an identity provider has reported about a user through SCIM.
type Provisioning struct {
	State       string        `cbor:"1,keyasint" json:"state" enum:"active,deactivated,deleted,unprovisioned"` // active, deactivated, deleted or unprovisioned
	Denied      bool          `cbor:"2,keyasint,omitempty" json:"denied,omitzero"`                             // the state denies every credential
	Dormant     bool          `cbor:"3,keyasint,omitempty" json:"dormant,omitzero"`                            // API tokens are denied until the user authenticates again
	UserName    string        `cbor:"4,keyasint,omitempty" json:"user_name,omitempty"`                         // in the directory
	Modified    Time          `cbor:"5,keyasint,omitempty" json:"modified,omitzero" clock:"log"`               // the last change to the record
	Deactivated Time          `cbor:"6,keyasint,omitempty" json:"deactivated,omitzero" clock:"log"`            // the last deactivation
	Groups      []GroupSource `cbor:"7,keyasint,omitempty" json:"groups,omitempty"`                            // that rules match
}

// A GroupSource states where one of a user's groups comes from.
type GroupSource struct {
	Name   string `cbor:"1,keyasint" json:"name"`
	Source string `cbor:"2,keyasint" json:"source" enum:"directory,token,request"`
}

// A DirectoryStatus describes the provisioning by one issuer.
type DirectoryStatus struct {
	Issuer      string `cbor:"1,keyasint" json:"issuer"`                                   // the configured name
	LastSync    Time   `cbor:"2,keyasint,omitempty" json:"last_sync,omitzero" clock:"log"` // the last successful request, up to five minutes behind
	Active      uint64 `cbor:"3,keyasint,omitempty" json:"active"`
	Deactivated uint64 `cbor:"4,keyasint,omitempty" json:"deactivated"` // including deleted users
	Groups      uint64 `cbor:"5,keyasint,omitempty" json:"groups"`
	GroupsBy    string `cbor:"6,keyasint,omitempty" json:"groups_by,omitempty"` // the setting scim.groups
	Required    bool   `cbor:"7,keyasint,omitempty" json:"required,omitzero"`   // the setting scim.required

	// The remaining fields come from a review in the background. Reviewed is zero until the first has ended.

	// When the node counted the unprovisioned users. Absent until it has.
	Reviewed Time `cbor:"8,keyasint,omitempty" json:"reviewed,omitzero"`

	Unprovisioned      uint64      `cbor:"9,keyasint,omitempty" json:"unprovisioned"`                  // users who have credentials and match no record
	UnprovisionedUsers []Principal `cbor:"10,keyasint,omitempty" json:"unprovisioned_users,omitempty"` // the first 10, if the caller is allowed to read users
}
