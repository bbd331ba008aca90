package adminapi

import (
	"context"
	"encoding/json"
	"net/http"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// firstObjectOp starts the operations of record.Kinds, which are available only over plain HTTP.
const firstObjectOp Op = 1<<15 + 1<<14

// ObjectOps holds the operations of a named kind.
type ObjectOps struct{ Put, List, Show, Remove Op }

// OpsOf returns the operations of a kind in record.Kinds.
func OpsOf(k *record.Kind) ObjectOps {
	first := firstObjectOp + 4*Op(k.ID)
	return ObjectOps{first, first + 1, first + 2, first + 3}
}

func objectOperations() (list []Operation) {
	for _, k := range record.Kinds {
		ops, path := OpsOf(k), "/v1/"+k.Plural
		list = append(list,
			Operation{ops.Put, k.Plural + ".put", http.MethodPut, path + "/{name}", true},
			Operation{ops.List, k.Plural + ".list", http.MethodGet, path, false},
			Operation{ops.Show, k.Plural + ".show", http.MethodGet, path + "/{name}", false},
			Operation{ops.Remove, k.Plural + ".remove", http.MethodDelete, path + "/{name}", true})
	}
	return list
}

// An Object is a stored object of a kind in record.Kinds.
type Object struct {
	Name     string          `json:"name"`
	Spec     json.RawMessage `json:"spec"`
	Created  Time            `json:"created,omitzero" clock:"log"`
	Updated  Time            `json:"updated,omitzero" clock:"log"`
	Revision uint64          `json:"revision,omitempty"`
	Notes    []string        `json:"notes,omitempty"` // warnings about likely errors; omitted in lists
}

// ObjectOf converts a stored object to its API form. Spec is nil if this binary cannot decode it.
func ObjectOf(o *record.Object) Object {
	shown := Object{Name: o.Name, Created: TimeAt(o.Created), Updated: TimeAt(o.Updated), Revision: o.Revision}
	if spec, err := o.Decode(); err == nil {
		shown.Spec, _ = json.Marshal(spec) // specs are plain data
	}
	return shown
}

// An objectRequest is a request for any operation of a kind in record.Kinds.
type objectRequest struct {
	read      *ReadOptions
	write     *WriteOptions
	operation Op
	Name      string `path:"name"`
	After     string `query:"after"`
	Limit     uint64 `query:"limit"`
	Spec      any    `body:"json"`
}

func (r *objectRequest) op() Op                                 { return r.operation }
func (r *objectRequest) options() (*ReadOptions, *WriteOptions) { return r.read, r.write }
func (r *objectRequest) About() Resource                        { return Resource{Names: []string{r.Name}} }

// PutObject creates an object, or replaces it if o.IfMatch is its current revision.
func (c *Client) PutObject(ctx context.Context, k *record.Kind, name string, spec any, o WriteOptions) (Receipt, Info, error) {
	return call[Receipt](ctx, c, &objectRequest{write: &o, operation: OpsOf(k).Put, Name: name, Spec: spec})
}

// Objects lists up to limit objects whose names sort after the given name. A limit of 0 means
// DefaultListLimit.
func (c *Client) Objects(ctx context.Context, k *record.Kind, after string, limit uint64, o ReadOptions) (Page[Object], Info, error) {
	return call[Page[Object]](ctx, c, &objectRequest{read: &o, operation: OpsOf(k).List, After: after, Limit: limit})
}

// Object returns one object.
func (c *Client) Object(ctx context.Context, k *record.Kind, name string, o ReadOptions) (Object, Info, error) {
	return call[Object](ctx, c, &objectRequest{read: &o, operation: OpsOf(k).Show, Name: name})
}

// RemoveObject removes one object. o.IfMatch is optional.
func (c *Client) RemoveObject(ctx context.Context, k *record.Kind, name string, o WriteOptions) (Receipt, Info, error) {
	return call[Receipt](ctx, c, &objectRequest{write: &o, operation: OpsOf(k).Remove, Name: name})
}
