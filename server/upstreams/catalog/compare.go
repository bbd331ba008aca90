package catalog

import (
	"bytes"

	"github.com/mcpraft/mcpraft/server/base/mcp"
)

// Compare returns the hash of the definition of an item, which a replica of an upstream has listed in
// response to method. conflicts is set if the catalog has another definition under the item's name.
func (c *Catalog) Compare(alias, method string, item []byte) (hash Hash, conflicts bool) {
	k, _, _ := ListOf(method)
	hash = HashOf(k, item)
	s, ok := c.Now().All.Slice(alias)
	if !ok {
		return hash, false
	}
	name, _ := mcp.Text(mcp.Field(item, NameField(k)))
	listed, ok := s.hashedItems(itemName{k, name})
	if !ok && k == Tool { // without a pin, the slice has no hashes
		listed.Item = s.Tool(name)
	}
	if listed.Item == nil || bytes.Equal(listed.Raw, item) {
		return hash, false
	}
	return hash, HashOf(k, listed.Raw) != HashOf(k, Mend(k, item, s.Modern))
}
