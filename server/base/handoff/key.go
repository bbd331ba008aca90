package handoff

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/server/base/exchange"
)

// Key returns the key of a value that belongs to a call of c. parts must identify the call. The callers
// of one user share a key only if they have the same OAuth client and the same holder.
func Key(c *exchange.Caller, parts ...[]byte) record.ID {
	holder := []string{c.Principal.Issuer, c.Principal.Subject, ""}
	if !c.SelfReported {
		holder[2] = c.ClientID
	}
	if c.Delegated {
		holder = append(holder, "delegated")
	}
	for _, creator := range c.KeyCreators() {
		holder = append(holder, creator.Issuer, creator.Subject)
	}
	if stored := c.StoredHolder(); !stored.IsZero() {
		holder = append(holder, stored.Suffix())
	}
	h := sha256.New()
	fmt.Fprintf(h, "%q", holder)
	for _, part := range parts {
		h.Write(binary.BigEndian.AppendUint32(nil, uint32(len(part))))
		h.Write(part)
	}
	return record.ID(h.Sum(nil))
}
