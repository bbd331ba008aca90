package kinds

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/mcpraft/mcpraft/fsm/record"
	"github.com/mcpraft/mcpraft/internal/fault"
	"github.com/mcpraft/mcpraft/server/admin/internal/operation"
	"github.com/mcpraft/mcpraft/server/adminapi"
)

// checkMovedSource rejects a patch that would send the credential of a source to another origin without naming
// it. A whole source always names its credential.
func checkMovedSource(ctx context.Context, c *operation.Call, r *PutObjectRequest) error {
	source, isSource := r.Spec.(*record.Source)
	if !isSource || source.Credential == "" || r.Patch == "" || r.MoveCredentials {
		return nil
	}
	var changed record.Source
	if err := json.Unmarshal([]byte(r.Patch), &changed); err != nil {
		return err
	}
	if changed.URL == "" || changed.Credential != "" {
		return nil
	}

	view, _, err := c.View(ctx, adminapi.ReadOptions{}, adminapi.Linearizable)
	if err != nil {
		return err
	}
	defer view.Close()
	stored, _, err := storedObject(view, r)
	if err != nil {
		return err
	}
	if slices.Equal(originsOf(stored.(*record.Source)), originsOf(source)) {
		return nil
	}
	return fault.New(fault.Invalid, "the new URL would receive credential %s", source.Credential).
		WithDetail(adminapi.DetailMoves, source.Credential).
		WithHint("add --credential %s to send it, or --credential '' to remove it", source.Credential)
}

// originsOf returns the origin of a source's URL, as it is compared for an upstream.
func originsOf(source *record.Source) []string {
	upstream := record.Upstream{Transport: record.TransportHTTP, URL: source.URL}
	return upstream.Origins()
}
