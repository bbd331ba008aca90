package operation

import (
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/base/arguments"
)

// bindTagged fills r from the arguments that its options and its tags declare.
func (rt *Route) bindTagged(a *Args, r Request) {
	declared, fields := arguments.Of(r), reflect.ValueOf(r).Elem()
	switch read, write := optionsOf(fields); {
	case read != nil:
		*read = a.readOptions()
	case write != nil:
		*write = a.writeOptions()
	}
	for _, f := range declared.Path {
		if f.Name == "*" {
			_, f.Name, _ = strings.Cut(strings.TrimSuffix(rt.Op.Path, "}"), "{")
		}
		fields.FieldByIndex(f.Index).SetString(a.R.PathValue(f.Name))
	}
	for _, f := range declared.Query {
		if !slices.Contains(a.consumed, f.Name) {
			a.bindParameter(f.Name, fields.FieldByIndex(f.Index).Addr().Interface())
		}
	}
	if a.R.Method == http.MethodPatch {
		_, write := optionsOf(fields)
		write.Patch = a.mergePatch(rt.maxBody)
	} else if body := declared.BodyOf(r); body != nil {
		a.DecodeBody(body, rt.maxBody)
	}
}

// optionsOf returns the options that a request embeds. At most one result is not nil.
func optionsOf(request reflect.Value) (*adminapi.ReadOptions, *adminapi.WriteOptions) {
	for _, f := range request.Fields() {
		switch f.Type() {
		case reflect.TypeFor[adminapi.ReadOptions]():
			return f.Addr().Interface().(*adminapi.ReadOptions), nil
		case reflect.TypeFor[adminapi.WriteOptions]():
			return nil, f.Addr().Interface().(*adminapi.WriteOptions)
		}
	}
	return nil, nil
}

// bindParameter parses a query parameter into the field that to points to.
func (a *Args) bindParameter(name string, to any) {
	switch to := to.(type) {
	case *string:
		*to = a.Text(name)
	case *uint64:
		*to = a.number(name)
	case *bool:
		*to = a.Flag(name)
	case **bool:
		if set := a.Flag(name); a.query.Has(name) {
			*to = &set
		}
	case *adminapi.Time:
		*to = a.timestamp(name)
	case *adminapi.Duration:
		*to = a.duration(name)
	default:
		panic(fmt.Sprintf("parameter %s has the unsupported type %T", name, to)) // the test of the routes binds every parameter
	}
}
