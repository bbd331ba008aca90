package access

import (
	"maps"
	"slices"

	"github.com/mcpraft/mcpraft/fsm"
	"github.com/mcpraft/mcpraft/fsm/record"
)

// impliedBlocks holds the blocks that apply beyond the subject that they name.
type impliedBlocks struct {
	subjects  map[string]*record.Block      // holders of blocked addresses, and subjects under an issuer's other IDs or in lowercase
	addresses map[record.Hash]*record.Block // blocked addresses
}

// implyBlocks computes p.implied. issuers is as in Config.
func (p *Policy) implyBlocks(view *fsm.View, issuers map[string]string) error {
	related := make(map[string][]string) // the other IDs to which the blocks of an ID apply
	current := slices.Collect(maps.Values(issuers))
	for name, id := range issuers {
		formers, err := view.FormerIssuerIDs(0, name, id)
		if err != nil {
			return err
		}
		// API tokens still act under a former ID. An ID that another issuer now has is excluded.
		retired := slices.DeleteFunc(slices.Clone(formers), func(former string) bool { return slices.Contains(current, former) })
		related[id] = append(related[id], retired...)
		for _, former := range formers {
			if related[former] = append(related[former], id); slices.Contains(retired, former) {
				related[former] = append(related[former], retired...)
			}
		}
	}
	implied := impliedBlocks{make(map[string]*record.Block), make(map[record.Hash]*record.Block)}
	for _, b := range p.blocks {
		s, _ := record.ParseSubject(b.Subject)
		var holders []record.Principal
		ids := append([]string{s.Issuer}, related[s.Issuer]...)
		for i, id := range ids {
			if s.Issuer = id; s.Kind == record.SubjectEmail {
				addBlock(implied.addresses, s.Address(), b)
				more, err := view.AddressHolders(0, s.Address())
				if err != nil {
					return err
				}
				holders = append(holders, more...)
			} else if isAddressID(s) {
				addBlock(implied.subjects, folded(s).String(), b)
			} else if i > 0 {
				addBlock(implied.subjects, s.String(), b)
			}
		}
		for _, holder := range holders {
			for _, holder.Issuer = range ids {
				addBlock(implied.subjects, record.UserOf(holder).String(), b)
			}
		}
	}
	p.implied = implied
	return nil
}

// isAddressID reports whether s is a user whose ID is an email address. Providers ignore its case.
func isAddressID(s record.Subject) bool {
	return s.Kind == record.SubjectUser && record.IsEmail(s.Name)
}

func folded(s record.Subject) record.Subject {
	s.Name = record.FoldASCII(s.Name)
	return s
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
	var respelled *record.Block
	if len(p.implied.subjects) > 0 && isAddressID(s) {
		respelled = p.implied.subjects[folded(s).String()]
	}
	for _, b := range [...]*record.Block{p.blocks[text], p.implied.subjects[text], respelled} {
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
