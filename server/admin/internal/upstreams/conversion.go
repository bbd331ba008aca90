package upstreams

import (
	"context"
	"time"

	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/internal/rest"
	"github.com/mcpraft/mcpraft/internal/text/strictjson"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
	"github.com/mcpraft/mcpraft/server/upstreams/openapi"
)

func (h *Handlers) convertOpenAPI(ctx context.Context, c *operation.Call, r *adminapi.ConvertOpenAPIRequest) (none adminapi.Conversion, info adminapi.Info, err error) {
	if r.Document == "" {
		return none, info, fault.InvalidField("document", "must be the text of an OpenAPI description")
	}
	if !h.conversions.TryTake(1) {
		return none, info, fault.New(fault.Overloaded, "this node is already converting a description").WithHint("try again in a few seconds").After(time.Second)
	}
	defer h.conversions.Release()
	result, err := openapi.ConvertIsolated(ctx, []byte(r.Document), openapi.Options{
		Only: r.Only, All: true,
		BaseURL: r.URL, Set: r.Set, Reserved: rest.Reserved{Headers: r.Headers, Query: r.Query},
		Authorized: len(r.Headers)+len(r.Query) > 0,
	})
	if err != nil {
		return none, info, err
	}
	return conversionOf(result), info, nil
}

func conversionOf(r *openapi.Result) adminapi.Conversion {
	c := adminapi.Conversion{
		Title: r.Title, Version: r.Version, URL: r.BaseURL, Warnings: r.Warnings,
		Skipped: []adminapi.SkippedOperation{}, Schemes: []adminapi.SecurityScheme{},
	}
	for _, tool := range r.Tools {
		operation, _ := strictjson.Marshal(tool.Operation) // it was decoded from JSON
		c.Tools = append(c.Tools, adminapi.ConvertedTool{Operation: operation, Tags: tool.Tags, Tokens: tool.Tokens, Warnings: tool.Warnings})
	}
	for _, skipped := range r.Skipped {
		c.Skipped = append(c.Skipped, adminapi.SkippedOperation(skipped))
	}
	for _, scheme := range r.Schemes {
		c.Schemes = append(c.Schemes, adminapi.SecurityScheme(scheme))
	}
	return c
}
