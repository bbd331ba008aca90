package fault

import (
	"cmp"
	"fmt"
	"maps"
	"strconv"
	"strings"
)

// Keys of Error.Details that describe the first FieldError. The keys of each further one have a
// suffix, as in "field.1".
const (
	DetailField   = "field"
	DetailProblem = "problem"
	DetailLimit   = "limit"
)

// DetailValue is the key of the rejected value, for an error that does not know its field.
const DetailValue = "value"

// DetailLocation is the key of the path that [Within] or [At] has put before the message.
const DetailLocation = "location"

// A FieldError describes one invalid field of a request.
type FieldError struct {
	Path    string // as in the request's JSON, such as grants[0].on[1]
	Problem string // does not name the field
	Reason  Reason // may be empty
	Limit   int    // in bytes, for ReasonTooLong and ReasonTooSmall
	Label   string // names the field in the message of InvalidObject; Path if empty
}

// InvalidField returns an Invalid error with the message "invalid PATH: PROBLEM". It formats the
// problem as [New] does.
func InvalidField(path, format string, args ...any) *Error {
	e := New(Invalid, format, args...)
	e.AtField(path)
	e.Message = "invalid " + path + ": " + e.Message
	return e
}

// InvalidValue is like [InvalidField] for a problem that starts with the value. Its message is
// "invalid PATH VALUE: ...".
func InvalidValue(path, format string, args ...any) *Error {
	e := New(Invalid, format, args...)
	e.AtField(path)
	e.Message = "invalid " + path + " " + e.Message
	return e
}

// InvalidObject returns an Invalid error with the message "NOUN is not valid: PATH: PROBLEM; ...".
// It lists the first limit errors, and counts the others.
func InvalidObject(noun string, fields []FieldError, limit int) *Error {
	listed := fields[:min(limit, len(fields))]
	var parts []string
	for _, field := range listed {
		parts = append(parts, cmp.Or(field.Label, field.Path)+": "+field.Problem)
	}
	if more := len(fields) - len(listed); more > 0 {
		parts = append(parts, fmt.Sprintf("and %d more errors", more))
	}
	return New(Invalid, "%s is not valid: %s", noun, strings.Join(parts, "; ")).WithFields(listed...)
}

// AtField records that the whole message is about the field at path, and returns e.
func (e *Error) AtField(path string) *Error {
	return e.WithFields(FieldError{Path: path, Problem: e.Message})
}

// WithFields replaces the invalid fields of e and returns e. It does not change the message.
func (e *Error) WithFields(fields ...FieldError) *Error {
	for i := range e.Fields() {
		delete(e.Details, numbered(DetailField, i))
		delete(e.Details, numbered(DetailProblem, i))
		if i > 0 {
			delete(e.Details, numbered(DetailReason, i))
			delete(e.Details, numbered(DetailLimit, i))
		}
	}
	for i, field := range fields {
		e.WithDetail(numbered(DetailField, i), field.Path)
		e.WithDetail(numbered(DetailProblem, i), field.Problem)
		if field.Reason != "" {
			e.WithDetail(numbered(DetailReason, i), string(field.Reason))
		}
		if field.Limit != 0 {
			e.WithDetail(numbered(DetailLimit, i), strconv.Itoa(field.Limit))
		}
	}
	return e
}

// Fields returns the invalid fields of e in order.
func (e *Error) Fields() []FieldError {
	var fields []FieldError
	for i := 0; ; i++ {
		path, ok := e.Details[numbered(DetailField, i)]
		if !ok {
			return fields
		}
		// A missing limit is 0.
		limit, _ := strconv.Atoi(e.Details[numbered(DetailLimit, i)])
		fields = append(fields, FieldError{
			Path:    path,
			Problem: e.Details[numbered(DetailProblem, i)],
			Reason:  Reason(e.Details[numbered(DetailReason, i)]),
			Limit:   limit,
		})
	}
}

func numbered(key string, i int) string {
	if i == 0 {
		return key
	}
	return key + "." + strconv.Itoa(i)
}

// Within returns a copy of err, which is about the object at path in a request. The path precedes
// the message and the paths of the fields. An error that is already located there stays as it is.
func Within(path string, err error) *Error {
	return locate(path, err, func(inner string) string { return JoinPath(path, inner) })
}

// At is like [Within] for an error about the single value at path, which replaces the paths in err.
func At(path string, err error) *Error {
	return locate(path, err, func(string) string { return path })
}

func locate(path string, err error, fullPath func(inner string) string) *Error {
	e := As(err).Clone()
	if _, located := CutPath(e.Details[DetailLocation], path); located {
		return e
	}
	if len(e.Fields()) == 0 {
		e.AtField("")
	}
	fields := e.Fields()
	for i := range fields {
		fields[i].Path = fullPath(fields[i].Path)
	}
	e.Message = path + ": " + e.Message
	return e.WithFields(fields...).WithDetail(DetailLocation, path)
}

// Location returns the path or the position that precedes the message of e, or "".
func (e *Error) Location() string { return e.Details[DetailLocation] }

// WithoutLocation returns a copy of e whose message lacks its location.
func (e *Error) WithoutLocation() *Error {
	bare := e.Clone()
	if location, ok := e.Details[DetailLocation]; ok {
		bare.Message = strings.TrimPrefix(e.Message, location+": ")
		delete(bare.Details, DetailLocation)
	}
	return bare
}

// JoinPath returns the path of inner, which is relative to outer.
func JoinPath(outer, inner string) string {
	if outer == "" || inner == "" || inner[0] == '[' {
		return outer + inner
	}
	return outer + "." + inner
}

// CutPath returns path relative to outer, and reports whether path is outer or a part of it.
func CutPath(path, outer string) (inner string, ok bool) {
	rest, ok := strings.CutPrefix(path, outer)
	if !ok || rest != "" && rest[0] != '.' && rest[0] != '[' {
		return path, false
	}
	return strings.TrimPrefix(rest, "."), true
}

// OtherDetails returns a copy of the details of e without its reason, step and fields.
func (e *Error) OtherDetails() map[string]string {
	details := maps.Clone(e.Details)
	maps.DeleteFunc(details, func(key, _ string) bool {
		name, _, _ := strings.Cut(key, ".")
		switch name {
		case DetailReason, DetailStep, DetailValue, DetailField, DetailProblem, DetailLocation:
			return true
		case DetailLimit:
			return e.Details[DetailField] != ""
		}
		return false
	})
	return details
}
