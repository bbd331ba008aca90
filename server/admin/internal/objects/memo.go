package objects

import (
	"reflect"

	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
)

// Memo returns the result of build. In a plan, all steps share the first result of each type.
func Memo[T any](c *operation.Call, build func() (T, error)) (T, error) {
	p := PlanOf(c)
	if p == nil {
		return build()
	}
	key := reflect.TypeFor[T]()
	if value, ok := p.memos[key].(T); ok {
		return value, nil
	}
	value, err := build()
	if err != nil {
		return value, err
	}
	if p.memos == nil {
		p.memos = make(map[reflect.Type]any)
	}
	p.memos[key] = value
	return value, nil
}
