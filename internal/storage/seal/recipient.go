package seal

import (
	"crypto/hmac"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/mcpraft/mcpraft/internal/fault"
)

// A kind is the type of a recipient. The values are stored and must never change.
type kind uint8

const (
	kindFile kind = 1 // a key from a key file
	kindRoot kind = 2 // a hardware token or KMS
	kindKit  kind = 3 // a recovery kit
)

// A recipient is the object key, wrapped for one key that may open the object. For kindRoot and
// kindKit, wrapped is {n u16, envelope bytes [n], object key sealed with the envelope's key}.
type recipient struct {
	kind    kind
	id      KeyID
	wrapped []byte
}

// recipients wraps key for every recipient in r. It omits a Root that has never responded, provided
// that a recipient other than a kit remains. A backup that only another key can open is better than
// no backup.
func (r Ring) recipients(key, salt []byte) ([]recipient, error) {
	var list []recipient
	for _, k := range r.Recipients() {
		wrapped, err := k.wrap(key, salt)
		if err != nil {
			return nil, err
		}
		list = append(list, recipient{kindFile, k.id, wrapped})
	}
	var silent []error
	pause := rootPause
	if len(list) == 0 && !slices.ContainsFunc(r.roots, (*Root).hasEnvelope) {
		pause = 0 // no other key is available, so retry immediately
	}
	for _, root := range r.roots {
		e, err := root.envelope(pause)
		if err != nil {
			silent = append(silent, err)
			continue
		}
		if list, err = e.appendRecipient(list, kindRoot, root.id, key, salt); err != nil {
			return nil, err
		}
	}
	if len(list) == 0 {
		return nil, errors.Join(silent...)
	}
	for _, kit := range r.kits {
		e, err := kit.envelope()
		if err != nil {
			return nil, err
		}
		if list, err = e.appendRecipient(list, kindKit, kit.id, key, salt); err != nil {
			return nil, err
		}
	}
	return list, nil
}

func (e envelope) appendRecipient(list []recipient, k kind, id KeyID, key, salt []byte) ([]recipient, error) {
	sealed, err := e.key.wrap(key, salt)
	length := binary.BigEndian.AppendUint16(nil, uint16(len(e.wrapped)))
	return append(list, recipient{k, id, slices.Concat(length, e.wrapped, sealed)}), err
}

// unwrap returns the object key in h. It tries keys that need no request first, and continues with
// the next key after a failure.
func (r Ring) unwrap(h *header) ([]byte, error) {
	var failures []error
	for _, k := range []kind{kindFile, kindKit, kindRoot} {
		if k == kindRoot {
			if key := r.unwrapCached(h); key != nil {
				return key, nil
			}
		}
		for _, rec := range h.recipients {
			if rec.kind != k || !r.Has(rec.id) {
				continue
			}
			key, err := r.unwrapFor(rec, h.salt[:])
			if err == nil {
				return key, nil
			}
			failures = append(failures, err)
		}
	}
	if len(failures) == 0 {
		return nil, r.noKey(h.ids()...)
	}
	// Report an unavailable key first, because it means that a retry may succeed.
	if i := slices.IndexFunc(failures, func(err error) bool { return fault.Of(err) == fault.Unavailable }); i > 0 {
		failures[0], failures[i] = failures[i], failures[0]
	}
	if len(failures) == 1 {
		return nil, failures[0]
	}
	first := fault.As(failures[0])
	return nil, fault.New(first.Kind, "%v", errors.Join(failures...)).WithHint("%s", first.Hint)
}

var errNotCached = errors.New("the secret is not cached")

// unwrapCached returns the object key in h if one of the roots has cached its entry, and nil otherwise.
func (r Ring) unwrapCached(h *header) []byte {
	for _, root := range r.roots {
		key, err := h.unwrapEntries(root.id, func(wrapped []byte) (Key, error) {
			if k, ok := root.cached(wrapped); ok {
				return k, nil
			}
			return Key{}, errNotCached
		})
		if err == nil {
			return key
		}
	}
	return nil
}

// unwrapEntries returns the object key from the first entry for id that opens. The error has kind NotFound if h has
// no such entry.
func (h *header) unwrapEntries(id KeyID, open func(wrapped []byte) (Key, error)) (key []byte, err error) {
	err = fault.New(fault.NotFound, "the data is not sealed for root key %v", id)
	for _, rec := range h.recipients {
		if rec.id == id {
			if key, err = rec.unwrapBy(open, h.salt[:]); err == nil {
				break
			}
		}
	}
	return key, err
}

func (r Ring) unwrapFor(rec recipient, salt []byte) ([]byte, error) {
	if k, ok := r.Find(rec.id); ok && rec.kind == kindFile {
		return k.unwrap(rec.wrapped, salt)
	}
	return rec.unwrapBy(r.opener(rec.id), salt)
}

// unwrapBy returns the object key in a kindRoot or kindKit recipient. It calls open to open the
// envelope.
func (rec recipient) unwrapBy(open func(wrapped []byte) (Key, error), salt []byte) ([]byte, error) {
	if open == nil || len(rec.wrapped) < 2 || int(binary.BigEndian.Uint16(rec.wrapped)) > len(rec.wrapped)-2 {
		return nil, damaged("the header entry for key %v is malformed", rec.id)
	}
	end := 2 + int(binary.BigEndian.Uint16(rec.wrapped))
	k, err := open(rec.wrapped[2:end])
	if err != nil {
		return nil, err
	}
	key, err := k.unwrap(rec.wrapped[end:], salt)
	if err != nil {
		return nil, damaged("cannot decrypt the key in its header with key %v", rec.id)
	}
	return key, nil
}

// opener returns the function that opens envelopes for the root key or kit with the given ID, or
// nil if r has no such key.
func (r Ring) opener(id KeyID) func(wrapped []byte) (Key, error) {
	for _, root := range r.roots {
		if root.id == id {
			return root.open
		}
	}
	if r.secret != nil && r.secret.public.id == id {
		return r.secret.open
	}
	if r.spare != nil {
		return r.spare.opener(id)
	}
	return nil
}

// granted returns the object key of h if it is among r's grants, and nil otherwise.
func (r Ring) granted(h *header, context string) []byte {
	for key := range slices.Chunk(r.grants, keyBytes) {
		if want, err := h.authenticator(key, context); err == nil && hmac.Equal(want[:], h.auth[:]) {
			return key
		}
	}
	return nil
}
