package server

import (
	"fmt"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"unsafe"
)

// A missingError lists the dependencies that a component lacks.
type missingError struct {
	config reflect.Type
	fields []string
}

func (e *missingError) Error() string {
	return fmt.Sprintf("cannot build the server: %v lacks %s", e.config, strings.Join(e.fields, ", "))
}

// required returns config, a struct or a pointer to a struct, if all its dependencies are set. Most
// components skip a check whose dependency is nil, so every configuration must pass through here.
//
// Each pointer, interface, function and channel is a dependency, also in nested structs. optional
// lists the fields that can be nil, such as "Tracer" or "Disk.Keys". Naming a struct exempts all its
// fields.
//
// If a dependency is missing, required panics so that the constructor does not run. recoverMissing
// converts the panic to an error.
func required[T any](config T, optional ...string) T {
	v := reflect.Indirect(reflect.ValueOf(config))
	if fields := missingFields(v, "", optional); len(fields) > 0 {
		panic(&missingError{v.Type(), fields})
	}
	return config
}

// recoverMissing stores the failure of required in err. It must be deferred.
func recoverMissing(err *error) {
	switch r := recover().(type) {
	case nil:
	case *missingError:
		*err = r
	default:
		panic(r)
	}
}

func missingFields(v reflect.Value, prefix string, optional []string) (missing []string) {
	for field, value := range v.Fields() {
		if !field.IsExported() && field.PkgPath != reflect.TypeFor[Server]().PkgPath() {
			continue // this package cannot set it
		}
		name := prefix + field.Name
		switch {
		case slices.Contains(optional, name) && (value.Kind() == reflect.Struct || value.IsZero()):
		case value.Kind() == reflect.Struct:
			missing = append(missing, missingFields(value, name+".", optional)...)
		case isMissing(value):
			missing = append(missing, name)
		}
	}
	return missing
}

// isMissing reports whether v is nil or wraps a nil value.
func isMissing(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.Pointer, reflect.Chan:
		return v.IsNil()
	case reflect.Interface:
		return v.IsNil() || isMissing(v.Elem())
	case reflect.Func:
		return v.IsNil() || hasNilReceiver(v)
	case reflect.Struct: // an adapter in an interface
		return len(missingFields(v, "", nil)) > 0
	default:
		return false
	}
}

// hasNilReceiver reports whether f is a method value of a nil pointer, such as s.audit.Before before
// s.audit is built. Package reflect does not expose the receiver. The compiler names such a function
// "(*T).M-fm" and stores the receiver after the code pointer; TestRequired fails if that changes.
func hasNilReceiver(f reflect.Value) bool {
	name := runtime.FuncForPC(f.Pointer()).Name()
	if !f.CanInterface() || !strings.HasSuffix(name, "-fm") || !strings.Contains(name, ".(*") {
		return false
	}
	type methodValue struct {
		_        uintptr
		receiver unsafe.Pointer
	}
	variable := reflect.New(f.Type())
	variable.Elem().Set(f)
	return (*(**methodValue)(variable.UnsafePointer())).receiver == nil
}
