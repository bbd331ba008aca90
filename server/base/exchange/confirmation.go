package exchange

import "time"

// A Confirmation describes the user of an API token, or any other user whose credentials are not at hand.
type Confirmation struct {
	At            time.Time // when the identity provider last confirmed the user; zero if it never has
	Until         time.Time // when access that needs a confirmation ends; zero if there is no such access
	ExpiredGroups []string  // the stored groups that have stopped granting at that time
}

// Confirmation returns the confirmation of the user of c, or the zero value.
func (c *Caller) Confirmation() Confirmation {
	if c.confirmation == nil {
		return Confirmation{}
	}
	return *c.confirmation
}

// SetConfirmation replaces the confirmation of c, and affects no copy of c.
func (c *Caller) SetConfirmation(confirmation Confirmation) { c.confirmation = &confirmation }

// ClearConfirmation removes the confirmation of c.
func (c *Caller) ClearConfirmation() { c.confirmation = nil }
