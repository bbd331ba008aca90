package exchange

import "github.com/mcpraft/mcpraft/fsm/record"

// A record that is stored for one user has the user's ID and the caller's StoredHolder. Holds is the only
// comparison of such a record with a caller.

// StoredHolder returns the holder to store in a record of c, or to add to the key of such a record. It is zero if
// the ID and the creators of c imply the holder, so that the record means the same to every cluster version.
func (c *Caller) StoredHolder() record.Holder {
	if c.hasImpliedDelegate() {
		return record.Holder{}
	}
	return c.Holding.Holder
}

func (c *Caller) hasImpliedDelegate() bool {
	holder := c.Holding.Holder
	return holder.Delegate != 0 && holder == record.ImpliedDelegate(c.Creators)
}

// KeyCreators returns the creators that the key of a record of c must cover, because StoredHolder does not.
func (c *Caller) KeyCreators() []record.Principal {
	if c.Delegated && c.StoredHolder().Delegate == 0 {
		return c.Creators
	}
	return nil
}

// Holds reports whether a record belongs to c. by is the caller who created it, and holder is that caller's
// StoredHolder.
func (c *Caller) Holds(by record.Party, holder record.Holder, created record.LogTime) bool {
	if holder.IsZero() && c.Holding.Holder.Delegate != 0 {
		holder = record.ImpliedDelegate(by.Creators)
	}
	return holder == c.Holding.Holder && c.IsUserOf(by.Principal, holder, created)
}

// IsUserOf is like Holds, but also accepts the records of the user's delegates.
func (c *Caller) IsUserOf(user record.Principal, holder record.Holder, created record.LogTime) bool {
	return user == c.Principal && holder.Term == c.Holding.Holder.Term && created >= c.Holding.Since
}

// UpstreamHolder returns the holder whose processes and upstream sessions c uses.
func (c *Caller) UpstreamHolder() record.Holder {
	if c.Holding.SharesUntil == record.SharesEverything {
		return c.Holding.Holder.OfUser()
	}
	return c.Holding.Holder
}
