package config

import (
	"reflect"
	"strings"

	"github.com/mcpraft/mcpraft/internal/text/redact"
)

// Discreet returns a copy of l with possible secrets redacted. A configuration only names secret
// files, but URLs can contain keys, and command arguments and variables may be secret.
func (l *Loaded) Discreet() *Loaded {
	d := *l
	d.Config = redacted(reflect.ValueOf(l.Config)).Interface().(Config)
	return &d
}

// redacted returns a deep copy of v with possible secrets redacted.
func redacted(v reflect.Value) reflect.Value {
	c := reflect.New(v.Type()).Elem()
	switch v.Kind() {
	case reflect.String:
		c.SetString(redact.URLsIn(v.String()))
	case reflect.Struct:
		for i := range v.NumField() {
			c.Field(i).Set(redacted(v.Field(i)))
		}
		if command, ok := c.Addr().Interface().(*Command); ok {
			command.hide()
		}
		if program, ok := c.Addr().Interface().(*RootProgram); ok {
			for i := 1; i < len(program.Command); i++ {
				program.Command[i] = redact.Mask
			}
		}
	case reflect.Slice:
		if !v.IsNil() {
			c.Set(reflect.MakeSlice(v.Type(), v.Len(), v.Len()))
		}
		for i := range v.Len() {
			c.Index(i).Set(redacted(v.Index(i)))
		}
	case reflect.Map:
		if !v.IsNil() {
			c.Set(reflect.MakeMap(v.Type()))
		}
		for key, value := range v.Seq2() {
			c.SetMapIndex(key, redacted(value))
		}
	default:
		c.Set(v)
	}
	return c
}

// hide masks all arguments and variable values.
func (c *Command) hide() {
	for i := range c.Args {
		c.Args[i] = redact.Mask
	}
	for i, variable := range c.Env {
		name, _, _ := strings.Cut(variable, "=")
		c.Env[i] = name + "=" + redact.Mask
	}
}
