package fsm

import (
	"encoding/binary"
	"iter"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
)

func kindKey(id tableID, scope record.Scope, k *record.Kind) []byte {
	return binary.BigEndian.AppendUint16(id.key(scope), k.ID)
}

func objectsOfKind(k *record.Kind) *collection[record.Object] {
	return newCollection(k.Name, collection[record.Object]{
		noun: k.Name, max: k.Max, full: "the limit of %d " + k.Plural + " is reached; remove unused " + k.Plural,
		keyOf:    func(scope record.Scope, name string) []byte { return append(kindKey(tableObject, scope, k), name...) },
		countKey: func(scope record.Scope) []byte { return kindKey(tableObjectCount, scope, k) },
		fields:   func(o *record.Object) commonFields { return commonFields{o.Name, &o.Created, &o.Updated, &o.Revision} },
	}, nil)
}

// PutObject creates an object of a kind in record.Kinds, or replaces it if it is at IfRevision.
type PutObject struct {
	Object     record.Object `cbor:"1,keyasint"`
	IfRevision uint64        `cbor:"2,keyasint,omitempty"` // 0 to create
}

func (*PutObject) kind() kind { return kindPutObject }

func (c *PutObject) validate() error { return c.Object.Validate() }

func (c *PutObject) apply(t *tx) Outcome {
	return objectsOfKind(record.KindByID(c.Object.Kind)).save(t, &c.Object, c.IfRevision, nil)
}

func (*PutObject) rejections() []rejection { return saveRejections }

// RemoveObject removes an object of a kind in record.Kinds.
type RemoveObject struct {
	Kind       uint16 `cbor:"1,keyasint"`
	Name       string `cbor:"2,keyasint"`
	IfRevision uint64 `cbor:"3,keyasint,omitempty"` // 0 matches any
}

func (*RemoveObject) kind() kind { return kindRemoveObject }

func (c *RemoveObject) validate() error {
	k := record.KindByID(c.Kind)
	if k == nil {
		return fault.New(fault.Invalid, "unknown object kind %d", c.Kind)
	}
	return k.ValidName(c.Name)
}

func (c *RemoveObject) apply(t *tx) Outcome {
	return objectsOfKind(record.KindByID(c.Kind)).delete(t, c.Name, c.IfRevision)
}

func (*RemoveObject) rejections() []rejection { return deleteRejections }

// Object returns the named object of kind k.
func (v *View) Object(scope record.Scope, k *record.Kind, name string) (record.Object, error) {
	return viewRecord[record.Object](v, k.Name+" "+quote(name), append(kindKey(tableObject, scope, k), name...))
}

// Objects lists the objects of kind k whose names sort after behind.
func (v *View) Objects(scope record.Scope, k *record.Kind, behind string) iter.Seq2[record.Object, error] {
	lower, upper := page(kindKey(tableObject, scope, k), behind)
	return viewRecords[record.Object](v, lower, upper)
}
