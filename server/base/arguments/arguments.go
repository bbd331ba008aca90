// Package arguments reads the struct tags with which an admin request declares its HTTP arguments.
// The client encodes a request from these tags, and the server decodes it from the same tags.
//
//	Alias string `path:"alias"`  // a wildcard of the operation's path; * means its only wildcard
//	Limit uint64 `query:"limit"` // a query parameter, which is omitted if the field is zero
//	Spec         `body:"json"`   // the JSON body; if several fields have this tag, the request itself is the body
//
// A query parameter is a string, a uint64, a bool, a *bool, an adminapi.Time or an adminapi.Duration.
// If two fields name the same parameter, the client can set either, and the server sets the first.
package arguments

import (
	"reflect"
	"sync"
)

// A Field is a field of a request that holds an argument.
type Field struct {
	Name  string // of the wildcard or the parameter
	Index []int  // for reflect.Value.FieldByIndex
}

// Fields holds the arguments of one type of request, in the order of their declaration.
type Fields struct {
	Path, Query []Field
	BodyParts   [][]int // the indexes of the fields that form the body
}

var byType sync.Map // one *Fields for each type of request in the program

// Of returns the arguments of a request, which is a pointer to a struct.
func Of(request any) *Fields {
	t := reflect.TypeOf(request).Elem()
	if known, ok := byType.Load(t); ok {
		return known.(*Fields)
	}
	all := new(Fields)
	for _, f := range reflect.VisibleFields(t) {
		if name, ok := f.Tag.Lookup("path"); ok {
			all.Path = append(all.Path, Field{name, f.Index})
		} else if name, ok := f.Tag.Lookup("query"); ok {
			all.Query = append(all.Query, Field{name, f.Index})
		} else if _, ok := f.Tag.Lookup("body"); ok {
			all.BodyParts = append(all.BodyParts, f.Index)
		}
	}
	byType.Store(t, all)
	return all
}

// BodyOf returns a pointer to the JSON body of request, or nil if it has none.
func (f *Fields) BodyOf(request any) any {
	if len(f.BodyParts) == 0 {
		return nil
	}
	if len(f.BodyParts) > 1 {
		return request
	}
	body := reflect.ValueOf(request).Elem().FieldByIndex(f.BodyParts[0])
	if body.Kind() == reflect.Interface { // it already holds a pointer
		return body.Interface()
	}
	return body.Addr().Interface()
}
