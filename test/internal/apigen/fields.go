package main

import (
	"go/types"
	"reflect"
	"slices"
	"strings"
)

// A field is an exported field of a struct.
type field struct {
	*types.Var
	tag    reflect.StructTag
	parent *types.Struct
}

// ownFields returns the fields that t declares. It returns nil unless t is a struct.
func ownFields(t types.Type) []field {
	parent, ok := t.Underlying().(*types.Struct)
	if !ok {
		return nil
	}
	var list []field
	for i := range parent.NumFields() {
		if v := parent.Field(i); v.Exported() || v.Embedded() {
			list = append(list, field{v, reflect.StructTag(parent.Tag(i)), parent})
		}
	}
	return list
}

// fieldsOf returns the fields of t as an encoding sees them: those of an embedded struct take its place,
// unless t hides them. key is the encoding's tag.
func fieldsOf(t types.Type, key string) []field {
	own := ownFields(t)
	var list []field
	for _, f := range own {
		if !f.Embedded() || f.tagName(key) != "" {
			list = append(list, f)
			continue
		}
		for _, promoted := range fieldsOf(dereference(f.Type()), key) {
			hides := func(other field) bool {
				return !other.Embedded() && other.nameIn(key) == promoted.nameIn(key)
			}
			if !slices.ContainsFunc(own, hides) {
				list = append(list, promoted)
			}
		}
	}
	return slices.DeleteFunc(list, func(f field) bool { return f.tagName(key) == "-" })
}

// tagName returns the first element of a tag.
func (f field) tagName(key string) string {
	name, _, _ := strings.Cut(f.tag.Get(key), ",")
	return name
}

// nameIn returns the name of f in an encoding.
func (f field) nameIn(key string) string {
	if name := f.tagName(key); name != "" {
		return name
	}
	return f.Name()
}

// publicName returns the name of f over HTTP, or "" if it has none.
func (f field) publicName() string {
	for _, key := range []string{"path", "query", "json"} {
		if name := f.tagName(key); name != "" && name != "-" {
			return name
		}
	}
	return ""
}

// hasOption reports whether the schema tag has a word.
func (f field) hasOption(word string) bool {
	return slices.Contains(strings.Fields(f.tag.Get("schema")), word)
}

// omitsZero reports whether JSON omits the zero value of f.
func (f field) omitsZero() bool {
	return strings.Contains(f.tag.Get("json"), ",omit")
}

func (f field) required() bool {
	if f.omitsZero() {
		return f.hasOption("required")
	}
	return !f.hasOption("optional")
}

func dereference(t types.Type) types.Type {
	if pointer, ok := t.(*types.Pointer); ok {
		return pointer.Elem()
	}
	return t
}

// qualifiedName returns a name such as json.RawMessage, or "" if t has no name.
func qualifiedName(t types.Type) string {
	declared := declarationOf(t)
	if declared == nil || declared.Pkg() == nil {
		return ""
	}
	return declared.Pkg().Name() + "." + declared.Name()
}

// declarationOf returns the declaration of a named type or an alias, or nil for other types.
func declarationOf(t types.Type) *types.TypeName {
	if named, ok := t.(interface{ Obj() *types.TypeName }); ok {
		return named.Obj()
	}
	return nil
}

// embeds reports whether the struct t embeds a type of that name.
func embeds(t types.Type, name string) bool {
	return slices.ContainsFunc(ownFields(t), func(f field) bool { return f.Embedded() && f.Name() == name })
}

// pageItem returns T if t is Page[T], and otherwise nil.
func pageItem(t types.Type) types.Type {
	t = types.Unalias(t)
	if qualifiedName(t) != "adminapi.Page" {
		return nil
	}
	return t.(*types.Named).TypeArgs().At(0)
}
