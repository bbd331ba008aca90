// Package logdate converts the log times in the values of the admin API to dates.
//
// A field holds a log time if it has the tag `clock:"log"`. Its type counts milliseconds since the Unix epoch.
package logdate

import (
	"reflect"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
)

// Convert returns value with a date in place of each log time. It does not modify value, which can be
// shared, and it returns value itself if there are no offsets.
func Convert[T any](offsets record.ClockOffsets, value T) T {
	if len(offsets) == 0 || any(value) == nil {
		return value
	}
	return convert(offsets, reflect.ValueOf(value)).Interface().(T)
}

// convert returns a copy of v with its log times converted.
func convert(offsets record.ClockOffsets, v reflect.Value) reflect.Value {
	if !mayHoldStruct(v.Type()) || v.IsZero() {
		return v
	}
	switch v.Kind() {
	case reflect.Interface:
		return convert(offsets, v.Elem())
	case reflect.Pointer:
		pointer := reflect.New(v.Type().Elem())
		pointer.Elem().Set(convert(offsets, v.Elem()))
		return pointer
	case reflect.Slice:
		list := reflect.MakeSlice(v.Type(), v.Len(), v.Len())
		for i := range v.Len() {
			list.Index(i).Set(convert(offsets, v.Index(i)))
		}
		return list
	case reflect.Map:
		entries := reflect.MakeMapWithSize(v.Type(), v.Len())
		for key, value := range v.Seq2() {
			entries.SetMapIndex(key, convert(offsets, value))
		}
		return entries
	default:
		return convertStruct(offsets, v)
	}
}

func convertStruct(offsets record.ClockOffsets, v reflect.Value) reflect.Value {
	result := reflect.New(v.Type()).Elem()
	result.Set(v)
	for field, value := range result.Fields() {
		if !value.CanSet() {
			continue
		}
		if field.Tag.Get("clock") != "log" {
			value.Set(convert(offsets, value))
			continue
		}
		date := offsets.Date(record.LogTimeAt(time.UnixMilli(value.Int())))
		value.SetInt(date.Time().UnixMilli())
	}
	return result
}

func mayHoldStruct(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map:
		return mayHoldStruct(t.Elem())
	default:
		return t.Kind() == reflect.Struct || t.Kind() == reflect.Interface
	}
}
