package seal

import (
	"bytes"
	"errors"
	"slices"
)

// Rewrap returns a copy of a value from SealForAll that the current keys of the roots in ids can open.
// It copies the entries of all other recipients, so it needs none of their keys.
//
// Rewrap also copies the earlier entries of those roots, so every key that opened the
// value opens the result. In a full header, a new entry replaces the latest entry of its root,
// because other nodes are the most likely to depend on the first entry.
func (r Ring) Rewrap(purpose string, aad, sealed []byte, ids []KeyID) ([]byte, error) {
	plaintext, err := r.Open(purpose, aad, sealed)
	if err != nil {
		return nil, err
	}
	h, err := readHeader(bytes.NewReader(ValueHead(sealed)))
	if err != nil {
		return nil, err
	}
	key, err := h.open(r, valueContext(purpose, aad))
	if err != nil {
		return nil, err
	}
	for _, root := range r.roots {
		if slices.Contains(ids, root.id) {
			if err := h.addRoot(root, key); err != nil {
				return nil, err
			}
		}
	}
	// The object key can be reused, because the chunk key is derived from the new authenticator.
	if h.auth, err = h.authenticator(key, valueContext(purpose, aad)); err != nil {
		return nil, err
	}
	out := bytes.NewBuffer([]byte{valueForAll})
	w, err := h.newWriter(out, key)
	if err != nil {
		return nil, err
	}
	_, err = w.Write(plaintext)
	err = errors.Join(err, w.Close())
	return out.Bytes(), err
}

// addRoot wraps the object key for root.
func (h *header) addRoot(root *Root, key []byte) error {
	e, err := root.envelope(rootPause)
	if err != nil {
		return err
	}
	for i := len(h.recipients) - 1; len(h.recipients) == MaxRecipients; i-- {
		if i < 0 {
			return damaged("its header has no room for key %v", root.id)
		}
		if h.recipients[i].id == root.id {
			h.recipients = slices.Delete(h.recipients, i, i+1)
		}
	}
	h.recipients, err = e.appendRecipient(h.recipients, kindRoot, root.id, key, h.salt[:])
	return err
}

// Recreated returns the roots of r for which a header retains an earlier entry after Rewrap.
func (r Ring) Recreated(head []byte) (ids []KeyID) {
	h, _ := readHeader(bytes.NewReader(head)) // a nil header has no entries
	count := make(map[KeyID]int)
	for _, rec := range h.recipients {
		count[rec.id]++
	}
	for _, root := range r.roots {
		count[root.id]-- // two roots can have the same name
	}
	for _, root := range r.roots {
		if count[root.id] > 0 {
			ids = append(ids, root.id)
		}
	}
	return ids
}
