package adminapi

// OfNode is embedded in requests that concern one node. Any node accepts such a request and
// forwards it to the named node.
type OfNode struct {
	// The node to query. The responding node forwards the request. Defaults to the responding node.
	Node string `cbor:"9,keyasint,omitempty" json:"-" query:"node"`
}

// At returns the name of the target node.
func (o *OfNode) At() string { return o.Node }

// DecodeAnswer decodes a body produced by [EncodeAnswer].
func DecodeAnswer[T any](body []byte) (T, Info, error) {
	var a typedResponse[T]
	err := cborLenient.Unmarshal(body, &a)
	return a.Result, a.Info, err
}
