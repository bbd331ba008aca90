package condition

import (
	"strings"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
)

// kinds is a set of JSON types. Integers and doubles are the same kind.
type kinds uint8

const (
	kindBool kinds = 1 << iota
	kindNumber
	kindString
	kindList
	kindObject
	kindNull
	kindOther // a CEL type that JSON does not have, such as a timestamp

	anyKind = kindOther<<1 - 1
)

func (k kinds) String() string {
	var names []string
	for i, name := range []string{"a boolean", "a number", "a string", "an array", "an object"} {
		if k&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	switch {
	case names != nil:
		return strings.Join(names, " or ")
	case k == kindNull:
		return "null"
	default:
		return "of a type that JSON does not have"
	}
}

func kindOf(v ref.Val) kinds {
	if t, ok := v.Type().(*types.Type); ok {
		return kindsOfType(t)
	}
	return kindOther
}

func kindsOfType(t *types.Type) kinds {
	switch t.Kind() {
	case types.BoolKind:
		return kindBool
	case types.IntKind, types.UintKind, types.DoubleKind:
		return kindNumber
	case types.StringKind:
		return kindString
	case types.ListKind:
		return kindList
	case types.MapKind:
		return kindObject
	case types.NullTypeKind:
		return kindNull
	case types.DynKind, types.AnyKind, types.TypeParamKind:
		return anyKind
	default:
		return kindOther
	}
}
