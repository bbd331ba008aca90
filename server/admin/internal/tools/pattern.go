package tools

import (
	"context"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/lookup"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/catalog"
)

// patternOf returns the pattern to store for the text in a field of the request.
func patternOf(ctx context.Context, c *operation.Call, edition *catalog.Edition, field, text string) (string, error) {
	of, err := lookup.ParsePattern(ctx, c, edition, text)
	if fault.Of(err) == fault.Invalid {
		said := fault.As(err)
		return "", fault.New(fault.Invalid, "%s: %s", field, said.Message).WithHint("%s", said.Hint)
	}
	return of.String(), err
}
