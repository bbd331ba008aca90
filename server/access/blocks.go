package access

import (
	"maps"
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
)

// impliedBlocks holds the blocks that apply beyond the subject that they name.
type impliedBlocks struct {
	subjects  map[string]*record.Block      // owners of blocked addresses, and subjects under an issuer's current ID
	addresses map[record.Hash]*record.Block // blocked addresses
}

// implyBlocks computes p.implied. issuers is as in Config.
func (p *Policy) implyBlocks(view *fsm.View, issuers map[string]string) error {
	successors := make(map[string][]string) // current IDs by former ID
	for name, id := range issuers {
		ids, err := view.IssuerIDs(0, name)
		if err != nil {
			return err
		}
		for _, former := range slices.DeleteFunc(ids, func(other string) bool { return other == id }) {
			successors[former] = append(successors[former], id)
		}
	}
	implied := impliedBlocks{make(map[string]*record.Block), make(map[record.Hash]*record.Block)}
	for _, b := range p.blocks {
		s, _ := record.ParseSubject(b.Subject)
		var owners []string // the same subjects under each ID
		ids := append([]string{s.Issuer}, successors[s.Issuer]...)
		for i, id := range ids {
			if s.Issuer = id; s.Kind == record.SubjectEmail {
				addBlock(implied.addresses, s.Address(), b)
				owner, err := view.AddressOwner(0, s.Address())
				if err != nil {
					return err
				} else if owner.Subject != "" {
					owners = append(owners, owner.Subject)
				}
			} else if i > 0 {
				addBlock(implied.subjects, s.String(), b)
			}
			for _, owner := range owners {
				addBlock(implied.subjects, record.UserOf(record.Principal{Issuer: id, Subject: owner}).String(), b)
			}
		}
	}
	p.implied = implied
	return nil
}

// addBlock stores b, unless the block under key lasts longer.
func addBlock[K comparable](blocks map[K]*record.Block, key K, b *record.Block) {
	old := blocks[key]
	if old == nil || old.Until-1 < b.Until-1 || old.Until == b.Until && b.Subject < old.Subject { // 0 wraps to the maximum
		blocks[key] = b
	}
}

// blockOf returns the unexpired block of a user or client, or nil.
func (p *Policy) blockOf(s record.Subject) *record.Block {
	text := s.String()
	for _, b := range [...]*record.Block{p.blocks[text], p.implied.subjects[text]} {
		if b != nil && !p.expired(b.Until) {
			return b
		}
	}
	return nil
}

func sameBlocks[K comparable](a, b map[K]*record.Block) bool {
	return maps.EqualFunc(a, b, func(a, b *record.Block) bool { return a.Revision == b.Revision })
}

// blocksAddress reports whether a block names the address with the given Change.Key.
func (p *Policy) blocksAddress(key string) bool {
	return p.implied.addresses[record.Hash([]byte(key))] != nil
}
