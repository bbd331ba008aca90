package auth

// SCIM configures provisioning by an issuer.
type SCIM struct {
	// Tokens returns the bearer tokens of the issuer's SCIM client. It is called for each request.
	Tokens func() ([]string, error)

	// Groups is SCIMGroupsByName, SCIMGroupsByExternalID, or "" to use the groups of tokens.
	Groups string

	// Required denies the issuer's users who are not provisioned.
	Required bool
}

// The attributes of SCIM groups that can name them in rules.
const (
	SCIMGroupsByName       = "displayName"
	SCIMGroupsByExternalID = "externalId"
)

// InvalidGroupReason returns the reason why a group of i cannot have the given name, or "" if it can.
func (i *Issuer) InvalidGroupReason(name string) string {
	return (&verifier{c: *i}).invalidGroupReason("", name)
}
