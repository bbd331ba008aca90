package condition

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"

	"github.com/mcpraft/mcpraft/internal/text/strictjson"
)

// An operator replaces or precedes an operation of CEL. Where CEL would return false for a value of
// another type or a name in another case, it returns an error. Its operands are neither errors nor
// unknown, and y is nil if it has only one. It can ignore an exceeded budget; see checkedCall.Exec.
type operator func(b *budget, x, y ref.Val) ref.Val

// expect returns an operator that passes a value of the given kinds on to CEL. If to is not nil, the
// value must also be convertible to that type.
func expect(k kinds, to *types.Type) operator {
	return func(b *budget, x, _ ref.Val) ref.Val {
		v := plain(x)
		if s, ok := v.(types.String); ok {
			_ = b.spend(len(s) / bytesPerStep)
		}
		switch {
		case !isArgument(x): // CEL reports the error
		case kindOf(v)&k == 0:
			return mustBe(x, k)
		case to != nil && types.IsError(v.ConvertToType(to)):
			return mustBe(x, "a valid "+strings.ToLower(strings.TrimPrefix(to.TypeName(), "google.protobuf.")))
		}
		return v
	}
}

// asText precedes string(x). CEL would write the number 1234567 as 1.234567e+06.
func asText(b *budget, x, _ ref.Val) ref.Val {
	if n, ok := plain(x).(types.Double); ok {
		if n == 0 { // also -0
			return types.String("0")
		}
		return types.String(strconv.FormatFloat(float64(n), 'f', -1, 64))
	}
	return expect(kindBool|kindNumber|kindString, nil)(b, x, nil)
}

// elements returns what a loop iterates over: the elements of an array, or the names of an object.
func elements(b *budget, x, _ ref.Val) ref.Val {
	a, ok := x.(*argument)
	if !ok || kindOf(a) != kindObject {
		return expect(kindList|kindObject, nil)(b, x, nil)
	}
	_ = b.spend(len(a.members))
	names := make([]ref.Val, len(a.members))
	for i, m := range a.members {
		names[i] = &argument{Val: types.String(m.name), parent: a, name: m.name, index: -1, declared: true, listed: m.listed, isName: true}
	}
	return types.NewRefValList(types.DefaultTypeAdapter, names)
}

// find returns the member of an object or the entry of a map, or nil if there is none.
func find(x, key ref.Val) ref.Val {
	a, ok := x.(*argument)
	if !ok {
		v, _ := x.(traits.Mapper).Find(plain(key))
		return v
	}
	name, ok := plain(key).(types.String)
	if !ok {
		return nil
	}
	switch m := a.folded[strictjson.FoldName(string(name))]; {
	case m == nil:
		return nil
	case m.name != string(name):
		return types.WrapErr(wrongCase(m, strconv.Quote(string(name)[:min(len(name), 80)])))
	default:
		return m.value()
	}
}

// has implements has(x.name).
func has(_ *budget, x, name ref.Val) ref.Val {
	if k := kindOf(x); k != kindObject {
		if a, ok := x.(*argument); ok && !a.declared && k != kindNull {
			return mustBe(x, kindObject)
		}
		return types.False
	}
	v := find(x, name)
	if types.IsError(v) {
		return v
	}
	return types.Bool(v != nil)
}

// index returns the operator for x.key and x[key]. An error quotes the key only if it is a literal.
func index(literal bool) operator {
	return func(_ *budget, x, key ref.Val) ref.Val {
		var v ref.Val
		switch k := kindOf(x); {
		case k == kindObject:
			v = find(x, key)
		case k == kindList && kindOf(key) == kindNumber:
			list := plain(x).(traits.Lister)
			if i, err := types.GetOrError(plain(key)); err == nil && i >= 0 && types.Int(i) < list.Size().(types.Int) {
				v = list.Get(types.Int(i))
			}
		case k == kindList && isArgument(key):
			return mustBe(key, kindNumber)
		case kindOf(key) == kindNumber:
			return mustBe(x, kindList)
		default:
			return mustBe(x, kindObject)
		}
		if v != nil {
			return v
		}
		a, ok := x.(*argument)
		if name, isName := key.(types.String); ok && literal && isName {
			return types.WrapErr(errorf("%s is missing", a.pathOf(string(name))))
		} else if ok {
			return types.WrapErr(errorf("%s lacks an element that the condition reads", a.path()))
		}
		return types.NewErr("no such key or index")
	}
}

// equal implements x == y. Its operands can be errors or unknown.
func equal(b *budget, x, y ref.Val) ref.Val {
	if err := b.spend(1); err != nil {
		return types.WrapErr(err)
	}
	if types.IsUnknownOrError(x) {
		return x
	} else if types.IsUnknownOrError(y) {
		return y
	}
	k := kindOf(x)
	switch other := kindOf(y); {
	case k == kindNull || other == kindNull:
		return types.Bool(k == other)
	case k != other:
		if (isDeclared(x) || isDeclared(y)) && !isUndeclared(x) && !isUndeclared(y) && !convertsTo(x, y) {
			return types.False // the server reads the value with this type
		}
		return mismatch(x, y)
	case k == kindString:
		return equalStrings(b, x, y)
	case k != kindList && k != kindObject:
		return types.Equal(plain(x), plain(y))
	case plain(x).(traits.Sizer).Size() != plain(y).(traits.Sizer).Size():
		return types.False
	}
	if k == kindObject && !isArgument(y) {
		x, y = y, x // so that find checks the client's names
	}
	result := ref.Val(types.True)
	for it, i := plain(x).(traits.Iterable).Iterator(), types.IntZero; result != types.False && it.HasNext() == types.True; i++ {
		same := ref.Val(types.False)
		if next := it.Next(); k == kindList {
			same = equal(b, next, plain(y).(traits.Lister).Get(i))
		} else if other := find(y, next); other != nil {
			same = equal(b, find(x, next), other)
		}
		if same == types.False || result == types.True {
			result = same
		}
	}
	return result
}

func equalStrings(b *budget, x, y ref.Val) ref.Val {
	s, t := string(plain(x).(types.String)), string(plain(y).(types.String))
	_ = b.elapse(min(len(s), len(t)) / bytesPerStep)
	if s == t {
		return types.True
	}
	if escapesWhole(b, x, t) {
		return escaped(x)
	} else if escapesWhole(b, y, s) {
		return escaped(y)
	}
	for _, v := range [...]ref.Val{x, y} {
		if a, ok := v.(*argument); ok && a.isName && strictjson.FoldName(s) == strictjson.FoldName(t) {
			return types.WrapErr(wrongCase(a, "a name in the condition"))
		}
	}
	return types.False
}

func notEqual(b *budget, x, y ref.Val) ref.Val {
	v := equal(b, x, y)
	if same, ok := v.(types.Bool); ok {
		return !same
	}
	return v
}

func isDeclared(v ref.Val) bool {
	a, ok := v.(*argument)
	return ok && a.declared
}

func isUndeclared(v ref.Val) bool { return isArgument(v) && !isDeclared(v) }

// mismatch returns the error for two values of different kinds. It blames an argument, preferably one
// whose type the schema does not confirm.
func mismatch(x, y ref.Val) ref.Val {
	if !isArgument(x) || isDeclared(x) && isUndeclared(y) || kindOf(y) == kindNull && isArgument(y) {
		x, y = y, x
	}
	return mustBe(x, kindOf(y))
}

// convertsTo reports whether a lenient server could read x and y as the same value, like "42" and 42.
func convertsTo(x, y ref.Val) bool {
	m, ok := leniently(x)
	n, also := leniently(y)
	return ok && also && m == n
}

func leniently(v ref.Val) (float64, bool) {
	if kindOf(v)&(kindBool|kindNumber|kindString) == 0 {
		return 0, false
	}
	s, _ := plain(v).ConvertToType(types.StringType).(types.String)
	text := strings.ToLower(strings.TrimSpace(string(s)))
	if i := slices.Index([]string{"false", "true", "no", "yes", "off", "on", "f", "t", "n", "y"}, text); i >= 0 {
		return float64(i % 2), true
	}
	n, err := strconv.ParseFloat(text, 64)
	return n, err == nil
}

// in implements x in y.
func in(b *budget, x, y ref.Val) ref.Val {
	switch k := kindOf(y); {
	case k == kindObject && isArgument(y):
		if kindOf(x)&(kindString|kindNull) == 0 && isUndeclared(x) {
			return mustBe(x, kindString)
		} else if kindOf(x)&(kindString|kindNull) == 0 && isUndeclared(y) {
			return mustBe(y, kindList)
		}
		return has(b, y, x)
	case k != kindList && k != kindObject:
		return mustBe(y, kindList|kindObject)
	}
	// If the condition lists values of several types, x needs to have only one of them.
	result, otherType, sameType := ref.Val(types.False), ref.Val(types.False), false
	for it := plain(y).(traits.Iterable).Iterator(); it.HasNext() == types.True && b.exceeded == nil; {
		element := it.Next()
		listed := !isArgument(element) && !types.IsUnknownOrError(element)
		sameType = sameType || listed && kindOf(element) == kindOf(x)
		switch v := equal(b, x, element); {
		case v == types.True:
			return v
		case v == types.False:
		case listed && kindOf(element) != kindOf(x) && !convertsTo(x, element):
			otherType = v
		case result == types.False:
			result = v
		}
	}
	if result == types.False && !sameType {
		return otherType
	}
	return result
}

// compare returns the operator for an ordering, which is true if the sign of x - y is one of signs.
func compare(signs ...types.Int) operator {
	return func(b *budget, x, y ref.Val) ref.Val {
		if kindOf(x) != kindOf(y) {
			return mismatch(x, y)
		}
		ordered, ok := plain(x).(traits.Comparer)
		if !ok {
			return mustBe(x, kindNumber|kindString)
		}
		if s, ok := ordered.(types.String); ok {
			_ = b.elapse(len(s) / bytesPerStep)
			if escapesPrefix(b, x, stringOf(y)) {
				return escaped(x)
			} else if escapesPrefix(b, y, string(s)) {
				return escaped(y)
			}
		}
		v := ordered.Compare(plain(y))
		if sign, ok := v.(types.Int); ok {
			return types.Bool(slices.Contains(signs, sign))
		}
		return v
	}
}

// search returns the operator for a function that looks for y in the string x. If x is a name that the
// tool's schema does not list, the result must not depend on its case.
func search(escapes escapeCheck, found func(b *budget, s, part string, ignoreCase bool) bool) operator {
	return func(b *budget, x, y ref.Val) ref.Val {
		s, ok := plain(x).(types.String)
		if !ok {
			return mustBe(x, kindString)
		}
		part, ok := plain(y).(types.String)
		if !ok {
			return mustBe(y, kindString)
		}
		_ = b.elapse(len(s))
		if escapes(b, x, string(part)) {
			return escaped(x)
		}
		if found(b, string(s), string(part), false) {
			return types.True
		}
		if a, ok := x.(*argument); ok && a.isName && !a.listed && found(b, string(s), string(part), true) {
			return types.WrapErr(wrongCase(a, "a name that the condition matches"))
		}
		return types.False
	}
}

func searchText(found func(s, part string) bool, escapes escapeCheck) operator {
	return search(escapes, func(_ *budget, s, part string, ignoreCase bool) bool {
		if ignoreCase {
			s, part = strictjson.FoldName(s), strictjson.FoldName(part)
		}
		return found(s, part)
	})
}

func searchPattern(pattern string) (operator, error) {
	exact, err := regexp.Compile(pattern)
	if err != nil {
		return nil, err
	}
	anyCase, err := regexp.Compile("(?i)" + pattern)
	return search(escapesPattern(pattern), func(b *budget, s, _ string, ignoreCase bool) bool {
		if ignoreCase {
			return b.match(anyCase, strictjson.FoldName(s))
		}
		return b.match(exact, s)
	}), err
}
