package logdate

import (
	"reflect"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
)

func TestConvertCopiesAndChangesOnlyTaggedFields(t *testing.T) {
	type item struct {
		Created int64 `clock:"log"`
		Expires int64
	}
	type page struct {
		List  []item
		Map   map[string]*item
		Extra any
	}
	build := func(created int64) page {
		one := item{Created: created, Expires: 5000}
		return page{[]item{one, {}}, map[string]*item{"a": &one}, one}
	}
	offsets := record.ClockOffsets{{From: record.LogTimeAt(time.UnixMilli(4000)), AheadMS: 3000}}
	stored := build(5000)
	if got := Convert[any](offsets, stored); !reflect.DeepEqual(got, build(2000)) {
		t.Errorf("got %+v", got)
	}
	if !reflect.DeepEqual(stored, build(5000)) {
		t.Errorf("the argument became %+v", stored)
	}
}
