package adminapi

import (
	"encoding/json"
	"fmt"
	"net/url"
	"reflect"

	"github.com/mcpraft/mcpraft/server/base/arguments"
)

// A request is an operation with its arguments. Path arguments and options are fields next to the
// body, so that both transports can use the same struct. Its tags declare the HTTP form of each
// field for the client and the server; see package arguments.
type request interface {
	op() Op
	options() (*ReadOptions, *WriteOptions)
	About() Resource
}

// pathOf returns the HTTP path of r.
func pathOf(r request) string {
	row, _ := r.op().Operation()
	var names []string
	for _, f := range arguments.Of(r).Path {
		names = append(names, reflect.ValueOf(r).Elem().FieldByIndex(f.Index).String())
	}
	return row.at(names...)
}

// queryOf returns the query parameters of the request r, except for its ReadOptions.
func queryOf(r any) url.Values {
	q := make(url.Values)
	for _, f := range arguments.Of(r).Query {
		if v := reflect.ValueOf(r).Elem().FieldByIndex(f.Index); !v.IsZero() {
			q.Set(f.Name, fmt.Sprint(reflect.Indirect(v)))
		}
	}
	return q
}

// bodyOf returns the value to send as the JSON body of r, or nil.
func bodyOf(r request) any {
	if _, write := r.options(); write != nil && write.Patch != "" {
		return json.RawMessage(write.Patch)
	}
	return arguments.Of(r).BodyOf(r)
}
